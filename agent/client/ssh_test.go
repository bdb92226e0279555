//go:build unix

package client

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestSSHArgs(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"edge": "-- edge", "ci@edge:2222/": "-l ci -p 2222 -- edge", "a@example.com@my_host": "-l a@example.com -- my_host",
		"[::1]": "-- ::1", "ci@[fe80::1%eth0]:22": "-l ci -p 22 -- fe80::1%eth0",
	} {
		args, err := sshArgs(Config{Addr: "ssh://" + addr, SSHBatchMode: true})
		if err != nil || strings.Join(args, " ") != "-W 127.0.0.1:7373 -o ControlMaster=no -o BatchMode=yes "+want {
			t.Errorf("%s: got %q, %v", addr, args, err)
		}
	}
	for _, addr := range []string{
		"", "-v", "-v@edge", "ci@-v", "[-v]", "@edge", "ci@", "::1", "edge:", "edge:0", "edge:65536", "edge/x", "a b", "a;b", "a\n", "ci:secret@edge",
	} {
		if args, err := sshArgs(Config{Addr: "ssh://" + addr}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %q, %v", addr, args, err)
		}
	}
}

// standInSSH replaces ssh with a script, in which "greet" answers the handshake. No such process
// may be left at the end of the test.
func standInSSH(t *testing.T, script string) Config {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	script = "#!/bin/sh\ncd \"${0%/*}\"; echo $$ >>pids\n" +
		"request() { dd count=1 >/dev/null 2>&1; }\ngreet() { request; cat answer; }\n" + script
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700),
		os.WriteFile(filepath.Join(dir, "answer"), encode(t, api.ResponseHeader{Seq: 1}), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		pids, _ := os.ReadFile(filepath.Join(dir, "pids"))
		for text := range strings.FieldsSeq(string(pids)) {
			if pid, _ := strconv.Atoi(text); syscall.Kill(pid, 0) == nil {
				t.Errorf("process %d is left", pid)
			}
		}
	})
	return Config{Addr: "ssh://edge.invalid"}
}

func TestSSHLoginFails(t *testing.T) {
	_, err := Dial(t.Context(), standInSSH(t, `seq 5000 >&2; printf 'Permission denied\r\n' >&2; exit 255`))
	if err == nil || !strings.HasSuffix(err.Error(), "5000; Permission denied") || len(err.Error()) > 2*maxSSHMessages {
		t.Errorf("got %v", err)
	}
}

func TestKindOfAnSSHFailure(t *testing.T) {
	for message, want := range map[string]error{
		"ci@edge: Permission denied (publickey).":                     ErrSSHLogin,
		"Host key verification failed.":                               ErrSSHLogin,
		"channel 0: open failed: administratively prohibited":         ErrSSHLogin,
		"a proxy command with its own words":                          ErrSSHLogin,
		"ssh: connect to host edge port 22: Connection refused":       ErrSSHPortClosed,
		"channel 0: open failed: connect failed: Connection refused":  ErrSSHPortClosed,
		"ssh: connect to host edge port 22: Connection timed out":     nil,
		"channel 0: open failed: connect failed: No route to host":    nil,
		"ssh: Could not resolve hostname edge: No such host is known": nil,
	} {
		_, err := Dial(t.Context(), standInSSH(t, "echo '"+message+"' >&2; exit 255"))
		for _, kind := range []error{ErrSSHLogin, ErrSSHPortClosed} {
			if err == nil || errors.Is(err, kind) != errors.Is(want, kind) {
				t.Errorf("%s: got %v, want the kind %v", message, err, want)
			}
		}
	}
}

func TestSSHOutlivesDialAndFailsLater(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c, err := Dial(ctx, standInSSH(t, "greet; request; echo Broken pipe >&2; exit 255"))
	if cancel(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Stats(t.Context()); !errors.Is(err, ErrClosed) || !strings.Contains(err.Error(), "Broken pipe") {
		t.Errorf("got %v", err)
	}
}

func TestSSHTimeLimits(t *testing.T) {
	cfg := standInSSH(t, "trap '' TERM; sleep 0.6; greet; exec sleep 60")
	cfg.Timeout = 300 * time.Millisecond
	c, err := Dial(t.Context(), cfg)
	if err != nil {
		t.Fatalf("no time for a prompt: %v", err)
	}
	defer func() { _ = c.Close() }()
	if err := c.call(t.Context(), api.CommandEvent, make([]byte, 4<<20), nil); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a blocked write: got %v", err)
	}
	cfg.SSHBatchMode = true
	if _, err := Dial(t.Context(), cfg); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("in batch mode: got %v", err)
	}
}

func TestSSHLoginsTakeTurns(t *testing.T) {
	cfg := standInSSH(t, "mkdir login || exit; request; rmdir login; cat answer; exec sleep 60")
	var dialling sync.WaitGroup
	for range 12 {
		dialling.Go(func() {
			if c, err := Dial(t.Context(), cfg); err != nil {
				t.Error(err)
			} else {
				t.Cleanup(func() { _ = c.Close() })
			}
		})
	}
	dialling.Wait()
}
