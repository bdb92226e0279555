package hosts

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"time"
)

const program = root + "/.ci/hosts"

// Command returns a command of .ci/hosts for the hosts in dir, such as start, cut or netns.
func Command(dir, action string, args ...string) *exec.Cmd {
	return exec.Command(program, append([]string{action, dir}, args...)...)
}

// Shell returns a command that runs a script on a host. The script stops at its first error, also
// inside a pipeline.
func Shell(ctx context.Context, dir, host, script string) *exec.Cmd {
	return exec.CommandContext(ctx, program, "on", dir, host, "set -eo pipefail\n"+script)
}

// WithTimeout returns a copy of a command that ends after a time. Unlike a context, it also stops
// the child processes.
func WithTimeout(limit time.Duration, cmd *exec.Cmd) *exec.Cmd {
	limited := exec.Command("timeout", append([]string{fmt.Sprint(limit.Seconds())}, cmd.Args...)...)
	limited.Dir = cmd.Dir
	limited.Env = cmd.Env
	return limited
}

// Output runs a command, and returns all that it prints. An error has the command and its output.
func Output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), err
}

// OnEach calls a function for all hosts at once, and returns the errors of all calls.
func OnEach(hosts []string, run func(host string) (output string, err error)) error {
	errs := make([]error, len(hosts))
	var running sync.WaitGroup
	for i, host := range hosts {
		running.Go(func() { _, errs[i] = run(host) })
	}
	running.Wait()
	return errors.Join(errs...)
}
