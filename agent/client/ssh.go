package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"github.com/gossip/gossip/agent/api"
)

const (
	// sshPromptTime is the time for a person to answer ssh. It is sshd's default LoginGraceTime.
	sshPromptTime = 2 * time.Minute
	// sshBatchLogins limits concurrent logins at one address. By default, sshd drops some from 10 on.
	sshBatchLogins = 4
	sshStopTime    = time.Second // until ssh is killed
	maxSSHMessages = 2048        // bytes
)

// sshAddr allows few characters, because ssh can pass the user and the host to a shell (ProxyCommand).
var sshAddr = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^ssh://(?:(\w[\w.@+-]*)@)?(?:(\w[\w.-]*)|\[([\w:.%-]+)\])(?::(\d+))?/?$`)
})

// ParseSSHAddr splits ssh://[USER@]HOST[:PORT]. The user and the port can be empty.
func ParseSSHAddr(addr string) (user, host, port string, err error) {
	m := sshAddr().FindStringSubmatch(addr)
	if m == nil { // not quoted, because it may have a password
		return "", "", "", errors.New(`the address is not ssh://[USER@]HOST[:PORT]; ` +
			`a user or host must not begin with "-", and an IPv6 address needs brackets`)
	}
	user = m[1]
	hostname := m[2]
	bracketed := m[3]
	port = m[4]

	if bracketed != "" {
		if ip, _ := netip.ParseAddr(bracketed); !ip.Is6() {
			return "", "", "", fmt.Errorf("%q: %q is not an IPv6 address", addr, bracketed)
		}
	}
	if port != "" {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return "", "", "", fmt.Errorf("%q: port %q is not a number from 1 to 65535", addr, port)
		}
	}
	return user, cmp.Or(hostname, bracketed), port, nil
}

// sshArgs returns the arguments with which ssh connects its standard input and output to the agent.
func sshArgs(cfg Config) ([]string, error) {
	destination, err := sshDestination(cfg)
	if err != nil {
		return nil, err
	}

	// As a control master, ssh would outlive the connection, or end other sessions with it. It still
	// uses a master that exists.
	return append([]string{"-W", api.DefaultAddr, "-o", "ControlMaster=no"}, destination...), nil
}

// sshDestination returns the last arguments of ssh, which say where and how it logs in.
func sshDestination(cfg Config) ([]string, error) {
	user, host, port, err := ParseSSHAddr(cfg.Addr)
	if err != nil {
		return nil, err
	}

	var args []string
	if cfg.SSHBatchMode {
		args = append(args, "-o", "BatchMode=yes")
	}
	if user != "" {
		args = append(args, "-l", user)
	}
	if port != "" {
		args = append(args, "-p", port)
	}
	return append(args, "--", host), nil
}

// dialSSH is Dial for ssh://.
func dialSSH(ctx context.Context, cfg Config) (*Client, error) {
	args, err := sshArgs(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.SSHLogins != nil {
		socket, err := cfg.SSHLogins.socket(ctx, cfg)
		if err != nil {
			return nil, err
		}
		if socket != "" {
			args = append([]string{"-S", socket}, args...)
		}
	}
	return openSSH(ctx, cfg, args)
}

// sshTurns has a semaphore (chan struct{}) for each command line of ssh.
var sshTurns sync.Map

// openSSH connects through ssh with these arguments. It limits the concurrent logins at one address.
// A login counts until the agent has answered, because only that shows that it has succeeded.
func openSSH(ctx context.Context, cfg Config, args []string) (*Client, error) {
	// Prompts share one terminal, so only one login may ask at a time.
	maxLogins := 1
	timeout := max(cfg.Timeout, sshPromptTime)
	if cfg.SSHBatchMode {
		maxLogins = sshBatchLogins
		timeout = cfg.Timeout
	}

	stored, _ := sshTurns.LoadOrStore(strings.Join(args, " "), make(chan struct{}, maxLogins))
	semaphore := stored.(chan struct{})
	select {
	case semaphore <- struct{}{}:
		defer func() { <-semaphore }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: waiting for another login: %w", cfg.Addr, ctx.Err())
	}

	conn, err := startSSH(args)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Addr, err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := open(ctx, cfg, cfg.Addr, conn)
	if err == nil {
		return c, nil
	}

	// open has closed conn, so ssh has ended. Its messages may explain a timeout or a lost connection.
	switch {
	case ctx.Err() != nil && conn.messages.String() != "":
		return nil, fmt.Errorf("%w; ssh printed: %s", err, &conn.messages)
	case errors.Is(err, ErrClosed) && conn.failure != nil:
		return nil, fmt.Errorf("%s: %w", cfg.Addr, conn.failure)
	}
	return nil, err
}

// sshConn is the standard input and output of ssh. It uses net.Pipe, because the pipes of Windows
// have no deadlines.
type sshConn struct {
	net.Conn
	stop    context.CancelFunc
	running sync.WaitGroup

	// These can be read after the end of the output, or after Close.
	messages sshMessages
	failure  error // nil if ssh has succeeded or was stopped
}

// startSSH runs ssh, and returns a connection to its standard input and output. Closing the
// connection stops ssh.
func startSSH(args []string) (*sshConn, error) {
	ctx, stop := context.WithCancel(context.Background())
	clientEnd, sshEnd := net.Pipe()
	c := &sshConn{Conn: clientEnd, stop: stop}

	cmd := exec.CommandContext(ctx, "ssh", args...)
	cmd.Stdout = sshEnd
	cmd.Stderr = &c.messages
	cmd.WaitDelay = sshStopTime
	cmd.Cancel = func() error {
		// Prefer SIGTERM: at a prompt, ssh then restores the terminal.
		if err := cmd.Process.Signal(syscall.SIGTERM); err == nil {
			return nil
		}
		return cmd.Process.Kill()
	}

	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		stop()
		return nil, err
	}

	c.running.Go(func() {
		_, _ = io.Copy(stdin, sshEnd) // the exit of ssh reports the cause
		_ = stdin.Close()
	})

	// When ssh exits, record why, and only then end the output, so that Read can report the cause.
	c.running.Go(func() {
		if err := cmd.Wait(); err != nil && ctx.Err() == nil {
			c.failure = newSSHError(cmp.Or(c.messages.String(), err.Error()))
		}
		_ = sshEnd.Close()
	})
	return c, nil
}

func (c *sshConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) {
		err = cmp.Or(c.failure, err)
	}
	return n, err
}

// Close returns when ssh has ended.
func (c *sshConn) Close() error {
	c.stop()
	err := c.Conn.Close()
	c.running.Wait()
	return err
}

// sshMessages keeps the end of the standard error of ssh.
type sshMessages []byte

func (m *sshMessages) Write(p []byte) (int, error) {
	all := append(*m, p...)
	*m = all[max(0, len(all)-maxSSHMessages):]
	return len(p), nil
}

// String returns one line without control characters.
func (m *sshMessages) String() string {
	return strings.Join(strings.FieldsFunc(string(*m), unicode.IsControl), "; ")
}
