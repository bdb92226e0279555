package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// This file has what the agent does only as the service of 'join -service', on Windows and macOS.

// exitMargin is the part of the service manager's time limit that remains for the exit.
const exitMargin = 3 * time.Second

var errStopHangs = errors.New("==> Exiting, because the agent has not stopped in time")

// service is the state of a process that runs as that service.
type service struct {
	paths    osservice.Paths
	token    localToken
	stopping atomic.Bool
	stop     chan stopCause // receives one value, when the agent begins to stop
}

// stopCause is why the agent stops, and how long the service manager waits for that.
type stopCause struct {
	failure error // nil if the stop was requested
	limit   time.Duration
}

func newService(paths osservice.Paths) *service {
	return &service{paths: paths, token: localToken{paths: paths}, stop: make(chan stopCause, 1)}
}

// describe adds the local token and the exit after a hang to the host of the agent.
func (s *service) describe(machine *host.Host, exitHung func(error)) {
	s.token.addTo(machine)
	machine.Exit = func(hang error) {
		if !s.stopping.Load() { // this exit would turn a requested stop into a restart
			exitHung(hang)
		}
	}
}

// extendPath lets handlers and checks find the program gossip. On Windows its folder and that of
// cmd.exe come first, because users may be able to write to others. On macOS it comes last, because
// users may be able to write to it.
func (s *service) extendPath() error {
	const separator = string(os.PathListSeparator)
	folder := filepath.Dir(s.paths.Program)
	path := os.Getenv("PATH") + separator + folder
	if runtime.GOOS == "windows" {
		shellFolder := filepath.Join(os.Getenv("SystemRoot"), "System32")
		path = folder + separator + shellFolder + separator + os.Getenv("PATH")
	}
	return os.Setenv("PATH", strings.Trim(path, separator))
}

// beginStop records the first cause of the stop, and starts its time limit.
func (s *service) beginStop(cause stopCause) {
	if !s.stopping.Swap(true) {
		s.stop <- cause
	}
}

// awaitStop waits until the agent begins to stop, and then for the result of that stop. The wait has
// a limit, because Windows never kills a service that hangs while it stops.
//
// Only the cause decides the exit code. The service manager restarts the agent after any code but 0,
// so a slow disk would otherwise undo 'gossip leave'. Errors of the stop go to report.
func (s *service) awaitStop(stopped <-chan error, report func(error)) error {
	cause := <-s.stop
	select {
	case err := <-stopped:
		if err != nil {
			report(err)
		}
	case <-time.After(cause.limit - exitMargin):
		report(errStopHangs)
	}
	return cause.failure
}

// runAsService waits until the agent must stop, and stops it.
func (p *process) runAsService(ctx context.Context) error {
	stopped := startStep(func() error {
		failure := p.wait(ctx) // after a signal, prepareStop has recorded the cause
		p.service.beginStop(stopCause{failure: failure, limit: osservice.StopTimeout})
		return p.end(nil)
	})
	return p.service.awaitStop(stopped, func(err error) { fmt.Fprintln(p.Stderr, output.OneLine(err)) })
}

// prepareServiceStop begins a stop that a signal has requested. Only a shutdown of the host drains:
// after any other stop, the instances keep running.
func (p *process) prepareServiceStop(ctx context.Context, sig os.Signal) {
	if sig != (osservice.Shutdown{}) {
		p.service.beginStop(stopCause{limit: osservice.StopTimeout})
		return
	}

	p.service.beginStop(stopCause{limit: osservice.ShutdownTimeout})
	p.printStatus("Draining this host...")
	if err := p.agent.PreStop(ctx); err != nil {
		p.printError("Error draining the host: %w", err)
	}
}
