package client

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
)

// maxControlPath is the limit of a Unix socket's path on macOS, less the suffix that ssh adds.
const maxControlPath = 103 - 17

// SSHLogins saves a program with many connections from logging in for each. The first connection to
// an address starts ssh as a control master, and all others are channels of that login. After the
// agent or its host has restarted, the next connection logs in again.
//
// On Windows, whose ssh has no control masters, each connection still logs in.
//
// The zero value is ready for use. Call Close at the end.
type SSHLogins struct {
	mu      sync.Mutex
	masters map[string]*sshMaster // by Config.Addr
}

// sshMaster is one login. Its other fields may be read when ready is closed.
type sshMaster struct {
	ready chan struct{}
	err   error
	dir   string // of the control socket; "" if this program has started no master
	// idle is the master's own connection, which gets no requests. It ties ssh to this program: ssh
	// ends with its standard input, also if the program is killed.
	idle *Client
}

// socket returns the control socket of the login at cfg.Addr, and logs in if there is none.
// Concurrent callers share the result of one attempt. "" leaves the choice to ssh's configuration.
func (l *SSHLogins) socket(ctx context.Context, cfg Config) (string, error) {
	l.mu.Lock()
	m := l.masters[cfg.Addr]
	mustLogIn := m == nil || m.ended()
	if mustLogIn {
		if m != nil {
			m.close()
		}
		if l.masters == nil {
			l.masters = map[string]*sshMaster{}
		}
		m = &sshMaster{ready: make(chan struct{})}
		l.masters[cfg.Addr] = m
	}
	l.mu.Unlock()

	if mustLogIn {
		m.err = m.logIn(ctx, cfg)
		close(m.ready)
		return m.socket(), m.err
	}
	select {
	case <-m.ready:
		return m.socket(), m.err
	case <-ctx.Done():
		return "", fmt.Errorf("%s: waiting for the login: %w", cfg.Addr, ctx.Err())
	}
}

// Close ends the logins with all their connections, and removes their files.
func (l *SSHLogins) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.masters {
		<-m.ready
		m.close()
	}
	clear(l.masters)
}

// logIn starts the master. It starts none if the user has one already, or if ssh cannot be one.
func (m *sshMaster) logIn(ctx context.Context, cfg Config) error {
	destination, err := sshDestination(cfg)
	if err != nil || runtime.GOOS == "windows" {
		return err
	}

	// The user's own master may be the only way to log in without a prompt.
	checking, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	check := exec.CommandContext(checking, "ssh", append([]string{"-O", "check"}, destination...)...)
	if userHasMaster := check.Run() == nil; userHasMaster {
		return nil
	}

	if m.dir = makeControlDir(); m.dir == "" {
		return nil
	}

	// Without ServerAliveInterval, a login that a firewall has dropped would block all later connections.
	args := []string{
		"-W", api.DefaultAddr, "-S", m.socket(),
		"-o", "ControlMaster=yes", "-o", "ControlPersist=no", "-o", "ServerAliveInterval=15",
	}
	m.idle, err = openSSH(ctx, cfg, append(args, destination...))
	return err
}

// makeControlDir creates a private folder, so that no other user can put a socket in the master's
// place. It returns "" if there is no folder that ssh can use.
func makeControlDir() string {
	dir, err := os.MkdirTemp("", "gossip-ssh-")
	if err != nil {
		return ""
	}
	expandedBySSH := strings.ContainsAny(dir, "%$")
	if expandedBySSH || len(filepath.Join(dir, controlName)) > maxControlPath {
		_ = os.Remove(dir)
		return ""
	}
	return dir
}

const controlName = "login"

func (m *sshMaster) socket() string {
	if m.dir == "" {
		return ""
	}
	return filepath.Join(m.dir, controlName)
}

// ended reports whether the login has failed, or has been lost since.
func (m *sshMaster) ended() bool {
	select {
	case <-m.ready:
		return m.err != nil || (m.idle != nil && m.idle.Err() != nil)
	default:
		return false
	}
}

func (m *sshMaster) close() {
	if m.idle != nil {
		_ = m.idle.Close()
	}
	if m.dir != "" {
		_ = os.RemoveAll(m.dir)
	}
}
