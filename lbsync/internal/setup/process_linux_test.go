package setup

import (
	"os/exec"
	"slices"
	"testing"
)

// The script executes itself again and again, as HAProxy does once.
func TestCommandLineDuringExec(t *testing.T) {
	t.Parallel()
	const script = `exec sh -c "$0" "$0"`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, script)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	for range 300 {
		if argv, err := commandLine(t.Context(), cmd.Process.Pid); err != nil || !slices.Contains(argv, script) {
			t.Fatalf("got %q, %v", argv, err)
		}
	}
}
