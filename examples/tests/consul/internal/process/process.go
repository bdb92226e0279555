// Package process runs programs for the tests of this module. They cannot use the package
// harness: it requires the agent's module, and Consul's client does not build with its go-metrics.
package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Gossip returns the path of the gossip program.
func Gossip(t *testing.T) string {
	t.Helper()
	bin := os.Getenv("GOSSIP_BIN")
	if bin == "" {
		t.Fatal("set GOSSIP_BIN to the directory with the gossip program")
	}
	return filepath.Join(bin, "gossip")
}

// Process is a program in the background.
type Process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
}

// Start runs a command until Kill, or until the test ends. If the test failed, its output is printed.
func Start(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	p := &Process{cmd: cmd, log: log.Name(), done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // fails after a kill
		close(p.done)
	}()

	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			text := p.Log()
			t.Logf("%s ends with:\n%s", filepath.Base(cmd.Path), text[max(0, len(text)-2000):])
		}
	})
	return p
}

// Kill kills the program, and waits until it has ended.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// Ended reports whether the program has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Log returns the output of the program so far.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.log) // empty if it cannot be read
	return string(text)
}
