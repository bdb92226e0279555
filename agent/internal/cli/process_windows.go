package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// serviceName is the source in the event log. The service itself can have any name.
const serviceName = osservice.Name

// pendingTime is how long the service manager should wait for a start or a stop.
const pendingTime = 30 * time.Second

func pendingStatus(state svc.State, wait time.Duration) svc.Status {
	return svc.Status{State: state, WaitHint: uint32(wait.Milliseconds())}
}

// Main runs the command line as the whole process and returns the exit code. If the service manager
// has started the agent, it runs as a service.
func (c *Env) Main(args []string) int {
	if len(args) == 0 || args[0] != "agent" {
		return c.Run(context.Background(), args)
	}
	err := svc.Run(serviceName, windowsService{*c, args})
	switch {
	case errors.Is(err, windows.ERROR_FAILED_SERVICE_CONTROLLER_CONNECT): // not started as a service
		return c.Run(context.Background(), args)
	case err != nil:
		fmt.Fprintln(c.Stderr, "gossip agent: cannot run as a service:", err)
		return 1
	}
	return 0
}

// windowsService translates the requests of the service manager to signals.
type windowsService struct {
	cli  Env
	args []string
}

// Execute runs the agent and returns its exit code. ownCode tells the service manager that the code
// is not one of Windows.
func (s windowsService) Execute(
	_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status,
) (ownCode bool, code uint32) {
	status <- pendingStatus(svc.StartPending, pendingTime)
	s.cli.Managed = true
	if log, err := eventlog.Open(serviceName); err == nil { // the agent also runs without a log
		defer func() { _ = log.Close() }()
		s.cli.PublicLog = true
		s.cli.Stdout = eventWriter{log: log}
		s.cli.Stderr = eventWriter{log: log, stderr: true}
	}

	// Windows sends the pre-shutdown while other services still run, so a drain loses no request. A
	// service that was created by hand has not been granted the time for that.
	accepts := svc.AcceptStop | svc.AcceptShutdown | svc.AcceptParamChange
	stopTime := pendingTime
	ownService := s.cli.RunsAsService(s.args)
	if ownService {
		accepts |= svc.AcceptPreShutdown
		stopTime = osservice.StopTimeout
	}

	ready := make(chan chan<- os.Signal)
	exit := make(chan int)
	s.cli.Ready = func(signals chan<- os.Signal) { ready <- signals }
	go func() { exit <- s.cli.Run(context.Background(), s.args) }()

	var signals chan<- os.Signal // nil until the agent has started
	var pending []os.Signal
	for {
		// A send on a nil channel is never selected. So signals stay pending until the agent has
		// started.
		var deliver chan<- os.Signal
		var next os.Signal
		if len(pending) > 0 {
			deliver = signals
			next = pending[0]
		}

		select {
		case signals = <-ready:
			status <- svc.Status{State: svc.Running, Accepts: accepts}
		case deliver <- next:
			pending = pending[1:]
		case r := <-requests:
			switch r.Cmd {
			case svc.Stop, svc.Shutdown:
				status <- pendingStatus(svc.StopPending, stopTime)
				pending = append(pending, syscall.SIGTERM)
			case svc.PreShutdown:
				status <- pendingStatus(svc.StopPending, osservice.ShutdownTimeout)
				pending = append(pending, osservice.Shutdown{})
			case svc.ParamChange:
				pending = append(pending, syscall.SIGHUP)
			case svc.Interrogate:
				status <- r.CurrentStatus
			}
		case result := <-exit:
			// Windows always restarts a service that ends without reporting its stop. The setting that
			// also does so after a reported error takes effect only at the next boot. A failed start
			// is reported all the same, because a command waits for it, and Wine would never end that wait.
			hasStarted := signals != nil
			if ownService && hasStarted && result != 0 {
				os.Exit(result)
			}
			return result != 0, uint32(result)
		}
	}
}

// maxEventText is the length above which ReportEvent refuses a text.
const maxEventText = 31_839

// eventWriter writes each line to the event log, because a service has no console.
type eventWriter struct {
	log    *eventlog.Log
	stderr bool
}

func (w eventWriter) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		report := w.log.Info
		line = strings.TrimSpace(line)
		switch {
		case line == "":
			continue
		case w.stderr || strings.Contains(line, "[ERR]"):
			report = w.log.Error
		case strings.Contains(line, "[WARN]"):
			report = w.log.Warning
		}
		line = line[:min(len(line), maxEventText)]
		if err := report(1, strings.ReplaceAll(line, "\x00", "")); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}
