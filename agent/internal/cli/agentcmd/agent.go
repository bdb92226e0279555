package agentcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/logs/telemetry"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/system/fdstore"
	"github.com/gossip/gossip/agent/internal/system/osservice"
	"github.com/gossip/gossip/agent/x/logqueue"
	"github.com/gossip/gossip/agent/x/subprocess"
)

const (
	// leaveMargin is the time that a leave on a signal may take in addition to its two broadcast
	// timeouts. Serf gives up after 3 s (Serf reference 3.5), so the agent of a busy host seems to
	// have failed.
	leaveMargin = 5 * time.Second
	// stopTimeout is the time limit for stopping the agent after a leave, or without one.
	stopTimeout = 5 * time.Second
	// handlerWait is how long a stop by a service manager waits for handlers. TimeoutStopSec of the
	// unit and osservice.StopTimeout must also cover a leave and stopTimeout.
	handlerWait = 20 * time.Second
	// shortHandlerWait is that wait under other supervisors. Docker kills the agent after 10 s, and the
	// agent must leave and save its queue before that.
	shortHandlerWait = 6 * time.Second
)

const checkHelp = "list the files and all errors of the configuration, and exit; the exit code is 1 if it is invalid"

// Agent returns the command 'gossip agent'.
func Agent() *cli.Command {
	return &cli.Command{
		Name:     "agent",
		Args:     cli.OnlyOptions,
		Lenient:  true,
		Synopsis: "Run an agent",
		Help: `Run the agent of this host. It joins the cluster, runs event handlers and health checks, and
answers DNS and HTTP.

Settings come from files and flags. Flags override files. SIGHUP and 'gossip reload' read
the files again. docs/reference/agent/settings.md describes all settings, including those without a flag.

SIGINT leaves the cluster and stops the agent. SIGTERM stops it without leaving, unless
leave_on_terminate is set. After a requested stop, the exit code is 0. After a failure, it is 1.

An event handler is [FILTER=]COMMAND. FILTER is a comma-separated list of member-join,
member-leave, member-failed, member-update, member-reap, user, user:NAME, query, query:NAME, or *
for all events. Handlers run one at a time, as in Serf. If a handler takes long, add "parallel" to
its FILTER: 'user:deploy,parallel=./deploy.sh'. For changes of the key-value store, FILTER is
entry:PREFIX.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			src := config.Flags(fs, nil)
			check := fs.Bool("check", false, checkHelp)
			return func(ctx context.Context, args []string) error {
				var svc *service
				if c.RunsAsService(args) {
					svc = newService(c.ServicePaths())
					args = slices.DeleteFunc(args, func(arg string) bool { return arg == osservice.Argument })
				}
				if len(args) > 0 {
					fmt.Fprintf(c.Stderr, "gossip agent: ignoring arguments that are not flags: %s\n", strings.Join(args, " "))
				}
				return runAgent(ctx, c, src, svc, *check)
			}
		},
		Options: func(w io.Writer, _ *flag.FlagSet) error {
			if err := config.PrintFlags(w); err != nil {
				return err
			}
			_, err := fmt.Fprintf(w, "\nOther:\n\n  %-28s  %s\n", "-check", checkHelp)
			return err
		},
		Signals: true,
	}
}

// process is one run of "gossip agent".
type process struct {
	*cli.Env
	src     *config.Source
	cfg     config.Config // the settings in use; a reload replaces them
	agent   *node.Agent
	signals chan os.Signal
	reloads reloads
	service *service // nil unless this is the service of 'join -service'

	notifying sync.Mutex               // guards notifier
	notifier  func(state string) error // nil unless systemd watches this process
}

// runAgent runs an agent until it must stop. With check, it only validates the configuration.
func runAgent(ctx context.Context, c *cli.Env, src *config.Source, svc *service, check bool) error {
	subprocess.RelaxTimers()
	if os.Getenv("GOGC") == "" {
		restoreCollector := collectGarbage()
		defer restoreCollector()
	}

	p := &process{Env: c, src: src, service: svc, signals: make(chan os.Signal, 8), reloads: make(reloads)}

	// On Windows, Go turns a logoff or a shutdown into SIGTERM, which would stop the service without
	// a drain. The requests of the service manager arrive through c.Ready.
	isWindowsService := runtime.GOOS == "windows" && svc != nil && c.Ready != nil
	if !isWindowsService {
		signal.Notify(p.signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer signal.Stop(p.signals)
	}

	ctx = p.withServiceManager(ctx)
	if svc != nil {
		defer svc.token.remove()
		if err := svc.extendPath(); err != nil {
			return fatal("", err)
		}
	}

	src.Invitation = config.Secret(c.Getenv(config.InvitationVariable))
	if text, set := os.LookupEnv(config.InvitationVariable); set && text == "" {
		return fatal("", errors.New(config.InvitationVariable+" is empty, "+
			"so the agent would start a cluster of its own; set or remove it"))
	}
	_ = os.Unsetenv(config.InvitationVariable) // handlers and checks inherit the environment

	cfg, err := p.loadFirstConfig(ctx, check)
	if err != nil {
		return err
	}
	p.cfg = withInvitation(cfg)
	if c.Managed && svc == nil && !check {
		var removeToken func()
		ctx, removeToken = p.withTokenInDataDir(ctx)
		defer removeToken()
	}

	// From here on, the output passes through a queue, so a slow reader cannot block the agent.
	logqueue.SurviveBrokenPipe()
	out := logqueue.NewOutput(c.Stdout, warningLine(cfg.LogFormat))
	defer out.Close(cli.LogWait)
	p.Env = &cli.Env{Stdin: c.Stdin, Stdout: out, Stderr: c.Stderr, Getenv: c.Getenv}

	if !check {
		p.printStatus("Starting gossip agent...")
	}
	p.agent, err = node.New(cfg, node.Options{
		LogOutput: p.logOutput(),
		HoldLog:   true,
		Version:   c.Build().Version,
		Reloader:  p.reloads,
	})
	if err != nil {
		return fatal("Failed to setup the gossip agent: ", err)
	}

	metricsConfig := telemetry.Config{
		StatsiteAddr: cfg.StatsiteAddr,
		StatsdAddr:   cfg.StatsdAddr,
		Dump:         p.Stderr,
		Log:          p.agent.Logger("metrics"),
	}
	if check {
		errs := config.Errors{metricsConfig.Validate(), p.agent.Check(ctx)}
		if errors.Join(errs...) != nil {
			return p.reportConfigErrors(errs)
		}
		p.printStatus("The configuration is valid")
		return nil
	}

	metrics, err := telemetry.Start(metricsConfig)
	if err != nil {
		return fatal("", err)
	}
	defer metrics.Stop()
	return p.serve(ctx, c.Ready)
}

// serve starts the agent, and runs it until it must stop. When the agent is ready, serve tells
// systemd, and calls onReady unless that is nil.
func (p *process) serve(ctx context.Context, onReady func(signals chan<- os.Signal)) error {
	if err := p.start(ctx); err != nil {
		return err
	}
	p.banner()
	p.agent.ReleaseLog()
	go func() { // the call blocks while systemd's queue is full
		if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
			p.printError("service manager: %w", err)
		}
	}()
	if onReady != nil {
		onReady(p.signals)
	}

	if p.service != nil {
		return p.runAsService(ctx)
	}
	result := p.wait(ctx)
	return p.end(result)
}

// withServiceManager returns a context that describes the host to the agent. The agent owns the
// process, so a crash of the process counts as a crash of the agent. Under systemd, the agent also
// gets the DNS sockets of its previous run, and the means to feed systemd's watchdog.
func (p *process) withServiceManager(ctx context.Context) context.Context {
	machine := host.From(ctx)
	machine.OwnsProcess = true
	machine.PublicLog = p.PublicLog

	if p.Getenv("NOTIFY_SOCKET") != "" {
		sockets, err := fdstore.Take()
		if err != nil {
			p.printError("service manager: %w", err)
		}
		machine.Inherited = sockets
		machine.Store = fdstore.Put
	}

	if supervised(p.Env) {
		p.notifier, _ = fdstore.OpenNotifier() // if this fails, so does the report of readiness
	}
	if p.notifier != nil {
		machine.Feed = p.feedWatchdog
		machine.Exit = p.exitHung
	}
	if p.service != nil {
		p.service.describe(&machine, p.exitHung)
	}
	return host.With(ctx, machine)
}

// await waits for the result of a step. A signal other than SIGHUP ends the wait and is returned.
func (p *process) await(result <-chan error) (sig os.Signal, err error) {
	for {
		select {
		case err := <-result:
			return nil, err
		case sig := <-p.signals:
			if sig != syscall.SIGHUP {
				return sig, nil
			}
		}
	}
}

// startStep runs a step in a goroutine, and returns the channel for its result.
func startStep(step func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- step() }()
	return result
}

// start starts the agent. A signal cancels the start.
func (p *process) start(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	started := startStep(func() error { return p.agent.Start(ctx) })
	sig, err := p.await(started)
	switch {
	case sig != nil:
		p.printStatus("Caught signal: %v", sig)
		cancel()
		if <-started == nil { // the start was complete before the signal took effect
			return p.end(cli.ErrStopped)
		}
		return cli.ErrStopped
	case errors.Is(err, node.ErrSyslog):
		return fatal("", err)
	case err != nil:
		return fatal("Failed to start the gossip agent: ", p.addTagOrigins(err))
	}
	return nil
}

// wait waits until the agent must stop. A requested stop is no error, because service managers
// decide by the exit code whether to restart the agent and to raise an alarm.
func (p *process) wait(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil

		case <-p.agent.Done():
			switch err := p.agent.Err(); {
			case errors.Is(err, cluster.ErrNameTaken) && !config.Invited(p.cfg):
				// Another member has this agent's name. Exit with code 0, as Serf does. Otherwise a
				// service manager would restart the agent forever, and each run would disturb that
				// member. An agent with an invitation exits with an error instead: a restart is
				// harmless, because its next run waits until the name is free.
				p.printError("Error: %w", err)
			case err != nil:
				return fatal("", err)
			}
			return nil

		case reply := <-p.reloads:
			reply <- p.reload()

		case sig := <-p.signals:
			p.printStatus("Caught signal: %v", sig)
			if sig != syscall.SIGHUP {
				return p.prepareStop(ctx, sig)
			}
			p.reload()
		}
	}
}
