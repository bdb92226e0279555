//go:build unix

package main

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestLogCannotBeWritten: an agent starts, works and stops even if it cannot write its log.
func TestLogCannotBeWritten(t *testing.T) {
	t.Parallel()
	pipe := func(t *testing.T, read bool) *os.File {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		if read {
			t.Cleanup(func() { _ = r.Close() })
		} else if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		return w
	}
	for name, open := range map[string]func(*testing.T) *os.File{
		"disk is full": func(t *testing.T) *os.File {
			f, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
			if err != nil {
				t.Skip(err)
			}
			return f
		},
		"reader is gone":      func(t *testing.T) *os.File { return pipe(t, false) },
		"reader does nothing": func(t *testing.T) *os.File { return pipe(t, true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out := open(t)
			defer out.Close()
			rpc := loopback.Addr(t)
			cmd := exec.Command("gossip", "agent", "-data-dir=", "-node", "a", "-bind", "127.0.0.1:0", "-rpc-addr", rpc, "-dns-addr=", "-log-level", "debug")
			cmd.Stdout = out
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { ended <- cmd.Wait() }()
			defer func() { _ = cmd.Process.Kill() }() // it may have ended
			works := func() bool { return runProgram(t, "gossip", "members", "-rpc-addr", rpc).code == 0 }
			if err := harness.Until("agent", works); err != nil {
				t.Fatal(err)
			}
			for range 2000 { // more lines than a pipe holds
				conn, err := net.Dial("tcp", rpc)
				if err != nil {
					t.Fatal(err)
				}
				_ = conn.Close()
			}
			if !works() {
				t.Error("the agent has stopped working")
			}
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if err := <-ended; err != nil {
				t.Errorf("the agent ended with %v", err)
			}
		})
	}
}
