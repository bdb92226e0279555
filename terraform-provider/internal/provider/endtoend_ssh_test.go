//go:build unix

package provider

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
)

// sshHost is an SSH server that forwards each channel to one agent, and a configuration for the real ssh.
type sshHost struct {
	logins, open atomic.Int64
	denies       atomic.Bool // it refuses each login
	portClosed   atomic.Bool // it answers as if the agent were stopped
	dir          string      // has the program ssh, which uses that configuration, and the folder tmp
}

func startSSHHost(t *testing.T, target, moreConfig string) *sshHost {
	t.Helper()
	program, err := exec.LookPath("ssh")
	if err != nil {
		t.Skip(err)
	}
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	succeeds(t, err)
	h := &sshHost{}
	denied := errors.New("denied")
	config := &ssh.ServerConfig{
		NoClientAuth: true,
		NoClientAuthCallback: func(ssh.ConnMetadata) (*ssh.Permissions, error) {
			if h.denies.Load() {
				return nil, denied
			}
			return &ssh.Permissions{}, nil
		},
		PasswordCallback: func(ssh.ConnMetadata, []byte) (*ssh.Permissions, error) { return nil, denied },
	}
	config.AddHostKey(key)

	address := serveTCP(t, func(conn net.Conn) {
		_, channels, requests, err := ssh.NewServerConn(conn, config)
		if err != nil {
			return
		}
		h.logins.Add(1)
		h.open.Add(1)
		defer h.open.Add(-1)
		go ssh.DiscardRequests(requests)
		for request := range channels {
			if h.portClosed.Load() {
				_ = request.Reject(ssh.ConnectionFailed, "Connection refused")
			} else if channel, requests, err := request.Accept(); err == nil {
				go ssh.DiscardRequests(requests)
				go forward(channel, target, io.Discard)
			}
		}
	})

	// The path of t.TempDir is too long for a Unix socket.
	h.dir, err = os.MkdirTemp("/tmp", "ssh")
	succeeds(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(h.dir) })
	succeeds(t, os.Mkdir(h.dir+"/tmp", 0o700))
	ip, port, _ := net.SplitHostPort(address)
	settings := fmt.Sprintf("HostName %s\nPort %s\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n%s\n", ip, port, moreConfig)
	succeeds(t, os.WriteFile(h.dir+"/config", []byte(os.Expand(settings, func(string) string { return h.dir })), 0o600))
	succeeds(t, os.WriteFile(h.dir+"/ssh", fmt.Appendf(nil, "#!/bin/sh\nexec %s -F %s/config \"$@\"\n", program, h.dir), 0o700))
	return h
}

// workspace returns one whose provider reaches the agent through this host.
func (h *sshHost) workspace(t *testing.T, blocks string) *workspace {
	w := newWorkspace(t, "PATH="+h.dir+":"+os.Getenv("PATH"), "TMPDIR="+h.dir+"/tmp", "GOSSIP_RPC_ADDR=ssh://edge")
	w.UseDevOverrides(t)
	w.Write(t, "main.tf", source+blocks)
	return w
}

// wantLogins expects a number of logins since the last call, and that none has left anything behind.
func (h *sshHost) wantLogins(t *testing.T, want int64) {
	t.Helper()
	if got := h.logins.Swap(0); got != want {
		t.Errorf("got %d logins, want %d", got, want)
	}
	agenttest.Poll(t, "the end of all logins", func() bool { return h.open.Load() == 0 }, func() string { return fmt.Sprint(h.open.Load()) })
	if left, _ := filepath.Glob(h.dir + "/tmp/gossip-*"); len(left) > 0 {
		t.Errorf("these files are left: %v", left)
	}
}

// The handler of the event ends only after the deploy, so the blocks must not take turns on a connection.
func TestOneSSHLogin(t *testing.T) {
	t.Parallel()
	requireTerraform(t)
	installed := filepath.Join(t.TempDir(), "installed")
	a := startOnlyHost(t, "n1", func(cfg *agent.Config) {
		cfg.EventHandlers = []string{
			"entry:" + api.DeployKey("web") + "=touch " + installed,
			"user:wait=for i in $(seq 300); do [ -e " + installed + " ] && exit; sleep 0.2; done; exit 1",
		}
	})
	deployed{release{t: t, addr: a.RPCAddr()}}.register(a)
	h := startSSHHost(t, a.RPCAddr(), "")
	w := h.workspace(t, `
resource "gossip_event" "wait" {
  name = "wait"
}
resource "gossip_entry" "many" {
  count = 15
  key   = "k${count.index}"
  value = "v"
}
resource "gossip_deploy" "web" {
  service    = "web"
  release    = "v1"
  drain      = "0s"
  watch      = "0s"
  depends_on = [gossip_entry.many]
}
data "gossip_members" "many" {
  count = 15
}
`)
	for _, command := range [][]string{{"plan", "-out=plan"}, {"apply", "plan"}, {"plan", "-detailed-exitcode"}} {
		w.Run(t, command...)
		h.wantLogins(t, 1)
	}
}

// A user whose login needs a prompt opens a control master first.
func TestSSHUsesTheMasterOfTheUser(t *testing.T) {
	t.Parallel()
	requireTerraform(t)
	h := startSSHHost(t, startOnlyHost(t, "n1", nil).RPCAddr(), "ControlPath $DIR/master")
	w := h.workspace(t, `data "gossip_members" "all" {}`)
	master := exec.CommandContext(t.Context(), h.dir+"/ssh", "-M", "-N", "edge")
	succeeds(t, master.Start())
	agenttest.Poll(t, "the master", func() bool { _, err := os.Stat(h.dir + "/master"); return err == nil }, master.String)

	w.Run(t, "plan")
	succeeds(t, master.Process.Kill())
	_ = master.Wait()
	h.wantLogins(t, 1)
}

// The login ends with the agent, so the provider logs in again after a handler has restarted it.
func TestSSHAfterARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	requireTerraform(t)
	address := loopback.Addr(t)
	log := filepath.Join(t.TempDir(), "log")
	a := startOnlyHost(t, "n1", func(cfg *agent.Config) {
		cfg.RPCAddr = address
		cfg.EventHandlers = []string{fmt.Sprintf("user:restart=echo run >>%s; while [ -e %[1]s ]; do sleep 0.2; done", log)}
	})
	w := startSSHHost(t, address, "").workspace(t, `
resource "gossip_event" "restart" {
  name = "restart"
}
resource "gossip_entry" "after" {
  key        = "k"
  value      = "v"
  timeouts   = { create = "1m" }
  depends_on = [gossip_event.restart]
}
`)
	result := make(chan error, 1)
	go func() {
		out, err := w.Try(t, "apply", "-auto-approve")
		t.Log(out)
		result <- err
	}()

	awaitContents(t, log, "run\n")
	agenttest.Stop(t, a)
	a = startOnlyHost(t, "n1", func(cfg *agent.Config) { cfg.RPCAddr = address })
	succeeds(t, <-result)
	succeeds(t, checkEntry(t, agenttest.Dial(t, a), "k", "v"))
}
