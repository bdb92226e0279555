// Package subprocess runs the commands that the agent and gossip-lbsync are configured with: scripts that may
// start programs in the background, and hang. ReapOrphans makes them work as PID 1 in a container.
package subprocess

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
)

// Process is a running command. Call Wait, then Follow.
type Process struct {
	cmd     *exec.Cmd
	group   *group
	in, out *os.File // this side of the pipes
	pipes   sync.WaitGroup
	ended   chan struct{} // closed when the output has ended
	output  tail
}

// Start runs argv in a process group of its own. When ctx ends before the command exits, the command
// and its child processes get SIGTERM, which sudo passes on, and SIGKILL 2 s later. Windows kills them
// at once.
//
// env is its whole environment, input its standard input. The last keep bytes of standard output and
// standard error together are kept for Output. The command does not get the variables with which this
// process reports to systemd.
func Start(ctx context.Context, argv, env []string, input []byte, keep int) (*Process, error) {
	p := &Process{
		cmd:    exec.CommandContext(ctx, argv[0], argv[1:]...),
		ended:  make(chan struct{}),
		output: tail{keep: keep},
	}

	// The command gets its own copies of inputReader and outputWriter, so this process closes them.
	inputReader, inputWriter, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	defer func() { _ = inputReader.Close() }()
	outputReader, outputWriter, err := os.Pipe()
	if err != nil {
		_ = inputWriter.Close()
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	defer func() { _ = outputWriter.Close() }()
	p.in = inputWriter
	p.out = outputReader

	// With files in place of readers and writers, Wait returns as soon as the command exits, and the
	// pipes stay open for programs that it leaves behind.
	p.cmd.Stdin = inputReader
	p.cmd.Stdout = outputWriter
	p.cmd.Stderr = outputWriter

	// Environ completes Env: for nil, it returns the variables of this process.
	p.cmd.Env = env
	p.cmd.Env = withoutSupervisor(p.cmd.Environ())

	if p.group, err = startGroup(ctx, p.cmd); err != nil {
		p.close()
		return nil, err
	}
	running.Store(p, nil)

	p.pipes.Go(func() {
		_, _ = p.in.Write(input) // a command need not read its input
		_ = p.in.Close()
	})
	p.pipes.Go(func() {
		_, _ = io.Copy(&p.output, p.out) // ends when the last writer has closed the pipe, or in Follow
		_ = p.out.Close()
		close(p.ended)
	})
	return p, nil
}

// Wait returns when the command has exited, even if programs that it started still run. If the context
// has ended before, it fails, and also waits until these have ended or got SIGKILL.
func (p *Process) Wait() error {
	defer running.Delete(p)
	return p.cmd.Wait()
}

// running has each Process as a key, from Start until Wait returns.
var running sync.Map

// Abandon lets the commands from Start that still run outlive this program, and discards their
// output. Call it before the program exits; otherwise SIGPIPE kills them when they next print. Commands
// that are being stopped get the rest of their time, and then SIGKILL.
func Abandon() {
	awaitStops()
	running.Range(func(p, _ any) bool {
		p.(*Process).abandon()
		return true
	})
}

// Output waits until all writers have closed the output or ctx ends. It returns the end of the output, and how
// many bytes there were in total. Later output is discarded.
func (p *Process) Output(ctx context.Context) (end []byte, total int64) {
	select {
	case <-p.ended:
	case <-ctx.Done():
	}
	return p.output.take()
}

// Printed returns how many bytes the command has printed so far.
func (p *Process) Printed() int64 {
	p.output.mu.Lock()
	defer p.output.mu.Unlock()
	return p.output.total
}

// KillRest begins to stop the programs that the command has left behind in its process group, like
// the end of the context. Call it after Wait. It does nothing on Windows.
func (p *Process) KillRest() { p.group.stopRest() }

// Follow discards output until the last writer has closed it: a program that the command left behind in the
// background would be killed by SIGPIPE, or block, if nothing read its output. It stops when ctx ends.
func (p *Process) Follow(ctx context.Context) {
	select {
	case <-p.ended:
	case <-ctx.Done():
	}
	p.close()
	p.pipes.Wait()
}

func (p *Process) close() {
	_ = p.in.Close()
	_ = p.out.Close()
}

// tail keeps the end of what is written to it.
type tail struct {
	mu    sync.Mutex
	keep  int    // 0 once it was taken
	buf   []byte // up to 2*keep bytes, of which the last keep count
	total int64
}

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(b)
	t.total += int64(n)

	b = b[max(0, n-t.keep):]
	if len(t.buf)+len(b) > 2*t.keep {
		t.buf = append(t.buf[:0], t.end()...)
	}
	t.buf = append(t.buf, b...)
	return n, nil
}

// end returns the last keep bytes. The caller holds mu.
func (t *tail) end() []byte { return t.buf[max(0, len(t.buf)-t.keep):] }

// take returns the kept bytes, and the number of all bytes written. Later writes are only counted.
func (t *tail) take() (end []byte, total int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	end = t.end()
	t.keep = 0
	t.buf = nil
	return end, t.total
}
