package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestContainer: as PID 1, the agent reaps orphans of handlers, and still gets the exit codes of
// the handlers.
func TestContainer(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can create PID namespaces")
	}
	const events = 20
	rpc := loopback.Addr(t)
	cmd := exec.Command("gossip", "agent", "-data-dir=", "-node=a", "-bind=127.0.0.1:0", "-dns-addr=", "-rpc-addr="+rpc,
		"-event-handler=user:x=sleep 0.01 & (exit 0) & exit 3")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	p, err := harness.Start(cmd)
	if errors.Is(err, syscall.EPERM) {
		t.Skip("this system does not allow PID namespaces")
	} else if err != nil {
		t.Fatal(err)
	}
	p.EndWith(t)
	for range events {
		if err := harness.Until("event", func() bool {
			return runProgram(t, "gossip", "event", "-rpc-addr", rpc, "-coalesce=false", "x").code == 0
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := harness.Until("the end of all handlers", func() bool {
		return strings.Count(p.Output(), "exit 3': exit status 3\n") == events
	}); err != nil {
		t.Error(err)
	}
	children := func() string {
		ids, err := exec.Command("sh", "-c", fmt.Sprintf("cat /proc/%d/task/*/children", cmd.Process.Pid)).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(ids))
	}
	if err := harness.Until("an agent without child processes", func() bool { return children() == "" }); err != nil {
		t.Error(err, "but", children())
	}
}
