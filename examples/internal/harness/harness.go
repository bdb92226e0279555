// Package harness runs real programs on loopback addresses, for the examples and the end-to-end tests. Each
// program has its own process group and log file. They are stopped in reverse order. The package uses the
// programs of gossip, but imports none of their packages.
package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// StopGrace is how long Stop waits before it kills a program.
const StopGrace = 10 * time.Second

// Stage is a directory and the programs that run in it. Use New for a temporary directory, or set Dir.
// Its methods may be called concurrently.
type Stage struct {
	// Dir contains logs, configuration and sockets. Its path is short, since the path of a Unix socket is
	// limited to about 100 bytes.
	Dir string
	// Bin is the absolute path of the directory with the programs of gossip. If it is empty,
	// programs are found on the PATH.
	Bin string
	// Env is the whole environment of the programs. If it is nil, they inherit that of this process.
	Env []string
	// Grace replaces StopGrace, unless it is 0.
	Grace time.Duration

	mu        sync.Mutex
	processes []*Process
}

// New returns a stage with a new temporary directory. bin contains the programs of gossip.
func New(bin string) (*Stage, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, fmt.Errorf("directory of programs: %w", err)
	}
	dir, err := os.MkdirTemp("", "gossip-")
	if err != nil {
		return nil, fmt.Errorf("stage: %w", err)
	}
	return &Stage{Dir: dir, Bin: bin}, nil
}

// Path returns the path of a file in the stage's directory.
func (s *Stage) Path(name string) string { return filepath.Join(s.Dir, name) }

// Write writes a file to the stage's directory and returns its path.
func (s *Stage) Write(name, content string) (string, error) {
	path := s.Path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	return path, os.WriteFile(path, []byte(content), 0o644)
}

// Close stops all programs and removes the directory. It may be called several times.
func (s *Stage) Close() {
	for _, p := range s.Processes() {
		p.Stop()
	}
	_ = os.RemoveAll(s.Dir)
}

// Processes returns the running programs, last started first.
func (s *Stage) Processes() []*Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	var running []*Process
	for i := len(s.processes) - 1; i >= 0; i-- {
		if p := s.processes[i]; p.Running() {
			running = append(running, p)
		}
	}
	return running
}

// Process is a started program. Its methods may be called concurrently.
type Process struct {
	// Name is the name of its log file NAME.log in the stage's directory.
	Name string
	// Args is the command line, with the path of the program.
	Args []string

	cmd   *exec.Cmd
	log   string
	grace time.Duration
	done  chan struct{}
	err   error // of Wait; read after done is closed
}

// Start starts a program in the stage's directory, with its output in the file NAME.log. If program
// has no slash, it names a program of this project, such as gossip-lbsync.
func (s *Stage) Start(name, program string, args ...string) (*Process, error) {
	log, err := os.Create(s.Path(name + ".log"))
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	defer log.Close() // the child has its own descriptor

	cmd := s.Cmd(context.Background(), nil, program, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}

	p := &Process{
		Name:  name,
		Args:  cmd.Args,
		cmd:   cmd,
		log:   log.Name(),
		grace: cmp.Or(s.Grace, StopGrace),
		done:  make(chan struct{}),
	}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = append(s.processes, p)
	return p, nil
}

// Cmd returns a command that runs in the stage's directory, with further variables. When ctx ends, its
// process group is killed. Close does not stop it.
func (s *Stage) Cmd(ctx context.Context, env []string, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.Program(program), args...)
	cmd.Dir = s.Dir
	cmd.Env = append(s.environ(), env...)
	cmd.SysProcAttr = ownGroup()
	endWithTest(cmd.SysProcAttr)
	cmd.Cancel = func() error {
		killGroup(cmd.Process.Pid)
		return nil
	}
	cmd.WaitDelay = 10 * time.Second // in case a grandchild keeps the pipes open
	return cmd
}

// environ returns the environment for programs. Agents store their data in the stage's directory.
func (s *Stage) environ() []string {
	if s.Env != nil {
		return slices.Clone(s.Env)
	}
	path := os.Getenv("PATH") + string(os.PathListSeparator) + daemons
	return append(os.Environ(), "PATH="+path, "STATE_DIRECTORY="+s.Path("state"))
}

// daemons is the directory of daemons on Debian. It is not on the PATH of a normal user.
const daemons = "/usr/sbin"

// LookPath finds a program on the PATH and in the directory of daemons.
func LookPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		if daemon, daemonErr := exec.LookPath(filepath.Join(daemons, name)); daemonErr == nil {
			return daemon, nil
		}
	}
	return path, err
}

// Program returns the path of a program of gossip. It returns a name with a slash unchanged.
func (s *Stage) Program(name string) string {
	if strings.ContainsRune(name, filepath.Separator) {
		return name
	}
	return filepath.Join(s.Bin, name)
}

// Pid returns the process ID, which is also the ID of its group.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Running reports whether the program is running.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Done is closed when the program has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Signal sends the program, but not its children, a signal.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Code waits until the program ends and returns its exit code, or -1 after a signal. It kills a
// program that still runs after WaitLimit.
func (p *Process) Code() int {
	select {
	case <-p.done:
	case <-time.After(WaitLimit):
		p.Kill()
	}
	return p.cmd.ProcessState.ExitCode()
}

// Kill kills the program and its children, and waits until it has ended.
func (p *Process) Kill() {
	killGroup(p.Pid())
	<-p.done
}

// Stop asks the program to end, and kills it after the grace period. It returns when the program has ended.
func (p *Process) Stop() {
	if p.Running() {
		terminate(p.cmd.Process)
		select {
		case <-p.done:
		case <-time.After(p.grace):
		}
	}
	killGroup(p.Pid()) // remaining children, such as the workers of a proxy
	<-p.done
}

// Log returns the output of the program so far.
func (p *Process) Log() string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return fmt.Sprintf("(no log: %v)", err)
	}
	return string(b)
}

// Result is the result of a program.
type Result struct {
	Stdout, Stderr string
	Code           int // exit code, or -1 after a signal
}

// Run runs a program in the stage's directory and waits until it ends. An exit code other than 0 is not an error.
func (s *Stage) Run(ctx context.Context, env []string, program string, args ...string) (Result, error) {
	cmd := s.Cmd(ctx, env, program, args...)
	var stdout, stderr strings.Builder
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()
	result := Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}

	if ctx.Err() != nil {
		return result, fmt.Errorf("%s %s: %w", filepath.Base(program), strings.Join(args, " "), ctx.Err())
	}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return result, fmt.Errorf("run %s: %w", program, err)
	}
	return result, nil
}

// LastLines returns the last n lines of a text.
func LastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
