//go:build long && unix

package programs_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// TestDemoKept leaves the demo running, and then runs the commands that the demo prints to use it
// and to stop it.
func TestDemoKept(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	d := startDemo(ctx, t, "-keep")
	// Stop the demo even if the test fails.
	stop := func() error {
		script, err := filepath.Glob(filepath.Join(d.tmp, "gossip-*", "stop"))
		if err != nil || len(script) != 1 {
			return fmt.Errorf("no script to stop it: %v %w", script, err)
		}
		return exec.Command("sh", script[0]).Run()
	}
	t.Cleanup(func() { _ = stop() }) // stopped already if all went well
	if err := d.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, d.output(t))
	}
	_, kept, _ := strings.Cut(d.output(t), "It keeps running")
	command := regexp.MustCompile(`gossip (members -rpc-addr=\S+)`).FindStringSubmatch(kept)
	if command == nil {
		t.Fatalf("does not tell how to talk to it:\n%s", kept)
	}
	members := must(s.Run(ctx, nil, "gossip", strings.Fields(command[1])...))(t)
	if members.Code != 0 || !strings.Contains(members.Stdout, "db-1") {
		t.Errorf("%s: got %+v", command[0], members)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	d.gone(ctx, t)
}

func TestDemoInterrupted(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	d := startDemo(ctx, t)
	eventually(ctx, t, func() error {
		if out := d.output(t); !strings.Contains(out, "== 2.") {
			return fmt.Errorf("has not come far: %s", out)
		}
		return nil
	})
	if err := d.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := d.Wait(); err == nil || d.ProcessState.ExitCode() != 1 {
		t.Errorf("an interrupted demo ends with %v, want exit code 1", err)
	}
	if out := d.output(t); !strings.Contains(out, "interrupted") {
		t.Errorf("does not say that it was interrupted:\n%s", out)
	}
	d.gone(ctx, t)
}
