package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// Program returns the path of a program. If it is missing, the test is skipped.
// With -short, the test is always skipped.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	if testing.Short() {
		tb.Skip("starts", name)
	}
	path, err := exec.LookPath(name)
	if err != nil {
		tb.Skipf("%s is not installed", name)
	}
	return path
}

// Buffer collects output. Safe for concurrent use.
type Buffer struct {
	// Limit, unless 0, is the size above which earlier output is dropped.
	Limit int

	mu sync.Mutex
	b  bytes.Buffer
}

// Write never fails.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Limit > 0 && b.b.Len() > b.Limit {
		b.b.Reset()
	}
	return b.b.Write(p)
}

// String returns the output so far.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// Process is a program in the background.
type Process struct {
	cmd  *exec.Cmd
	out  Buffer
	done chan struct{}
}

// Start starts a command, and collects all that it prints. The caller must end it.
func Start(cmd *exec.Cmd) (*Process, error) {
	p := &Process{cmd: cmd, done: make(chan struct{})}
	cmd.Stdout = &p.out
	cmd.Stderr = &p.out
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.done)
		_ = cmd.Wait() // Ended has the exit code
	}()
	return p, nil
}

// Run starts a command for the duration of a test. With -short, it skips the test.
func Run(tb testing.TB, cmd *exec.Cmd) *Process {
	tb.Helper()
	if testing.Short() {
		tb.Skip("starts the programs")
	}
	p, err := Start(cmd)
	if err != nil {
		tb.Fatal(err)
	}
	p.EndWith(tb)
	return p
}

// EndWith kills the process at the end of a test. If the test has failed, the output is printed.
func (p *Process) EndWith(tb testing.TB) {
	tb.Cleanup(func() {
		p.Kill()
		if tb.Failed() {
			tb.Logf("output of %s:\n%s", p.cmd, p.Output())
		}
	})
}

// Output returns what the process has printed so far.
func (p *Process) Output() string { return p.out.String() }

// AwaitOutput waits until the process has printed a text. It fails at once if the process ends without it.
func (p *Process) AwaitOutput(text string) error {
	printed := false
	err := Until(fmt.Sprintf("%q from %s", text, p.cmd), func() bool {
		_, ended := p.Ended() // first: it may print the text just before its end
		printed = strings.Contains(p.Output(), text)
		return printed || ended
	})
	if err == nil && !printed {
		return fmt.Errorf("%s has ended without printing %q", p.cmd, text)
	}
	return err
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal, and does not wait.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Kill ends the process, unless it has ended, and waits for that.
func (p *Process) Kill() {
	_ = p.Signal(os.Kill)
	p.Wait()
}

// Wait returns when the process has ended.
func (p *Process) Wait() { <-p.done }

// Ended returns the exit code without waiting. It is -1 after a signal.
func (p *Process) Ended() (code int, ended bool) {
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode(), true
	default:
		return 0, false
	}
}
