package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/logs/telemetry"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/fdstore"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/logqueue"
	"github.com/gossip/gossip/agent/subprocess"
	"github.com/gossip/gossip/agent/systemd"
)

const (
	// leaveMargin is the time that a leave on a signal may take in addition to its two broadcast
	// timeouts. Serf gives up after 3 s (Serf reference 3.5), so the agent of a busy host seems to
	// have failed.
	leaveMargin = 5 * time.Second
	// stopTimeout is the time limit for stopping the agent after a leave, or without one.
	stopTimeout = 5 * time.Second
	// handlerWait is how long a stop by systemd waits for handlers. TimeoutStopSec of the unit must
	// also cover a leave and stopTimeout.
	handlerWait = 20 * time.Second
	// logWait is the time limit for writing the last lines of the log.
	logWait = time.Second
)

const checkHelp = "list the files and all errors of the configuration, and exit; the exit code is 1 if it is invalid"

func agentCommand() *command {
	return &command{
		name:     "agent",
		args:     onlyOptions,
		lenient:  true,
		synopsis: "Run an agent",
		help: `Run the agent of this host. It joins the cluster, runs event handlers and health checks, and
answers DNS and HTTP.

Settings come from files and flags. Flags override files. SIGHUP and 'gossip reload' read
the files again. docs/settings.md describes all settings, including those without a flag.

SIGINT leaves the cluster and stops the agent. SIGTERM stops it without leaving, unless
leave_on_terminate is set. After a requested stop, the exit code is 0. After a failure, it is 1.

An event handler is [FILTER=]COMMAND. FILTER is a comma-separated list of member-join,
member-leave, member-failed, member-update, member-reap, user, user:NAME, query, query:NAME, or *
for all events. Handlers run one at a time, as in Serf. If a handler takes long, add "parallel" to
its FILTER: 'user:deploy,parallel=./deploy.sh'. For changes of the key-value store, FILTER is
entry:PREFIX.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			src := config.Flags(fs, nil)
			check := fs.Bool("check", false, checkHelp)
			return func(ctx context.Context, args []string) error {
				if len(args) > 0 {
					fmt.Fprintf(c.stderr, "gossip agent: ignoring arguments that are not flags: %s\n", strings.Join(args, " "))
				}
				return c.runAgent(ctx, src, *check)
			}
		},
		options: func(w io.Writer, _ *flag.FlagSet) error {
			if err := config.PrintFlags(w); err != nil {
				return err
			}
			_, err := fmt.Fprintf(w, "\nOther:\n\n  %-28s  %s\n", "-check", checkHelp)
			return err
		},
		signals: true,
	}
}

// process is one run of "gossip agent".
type process struct {
	*cli
	src     *config.Source
	cfg     config.Config // the settings in use; a reload replaces them
	agent   *agent.Agent
	signals chan os.Signal
	reloads reloads

	notifying sync.Mutex               // guards notifier
	notifier  func(state string) error // nil unless systemd watches this process
}

// loadConfig reads files and flags.
func loadConfig(src *config.Source) (cfg config.Config, warnings []string, err error) {
	cfg, _, warnings, err = src.Load()
	return cfg, warnings, err
}

// withInvitation returns the settings as the agent uses them, with the invitation applied. It
// ignores an invitation that cannot be read, because the agent reports that.
func withInvitation(cfg config.Config) config.Config {
	cfg, _, _ = config.Accept(cfg)
	return cfg
}

// runAgent runs an agent until it must stop. With check, it only validates the configuration.
func (c *cli) runAgent(ctx context.Context, src *config.Source, check bool) error {
	subprocess.RelaxTimers()
	if os.Getenv("GOGC") == "" {
		restoreCollector := collectGarbage()
		defer restoreCollector()
	}

	p := &process{cli: c, src: src, signals: make(chan os.Signal, 8), reloads: make(reloads)}
	signal.Notify(p.signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(p.signals)
	ctx = p.withServiceManager(ctx)

	src.Invitation = config.Secret(c.getenv(config.InvitationVariable))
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

	// From here on, the output passes through a queue, so a slow reader cannot block the agent.
	logqueue.SurviveBrokenPipe()
	out := logqueue.NewOutput(c.stdout, warningLine(cfg.LogFormat))
	defer out.Close(logWait)
	p.cli = &cli{stdin: c.stdin, stdout: out, stderr: c.stderr, getenv: c.getenv}

	if !check {
		p.printStatus("Starting gossip agent...")
	}
	p.agent, err = agent.New(cfg, agent.Options{
		LogOutput: p.logOutput(),
		HoldLog:   true,
		Version:   productVersion(),
		Reloader:  p.reloads,
	})
	if err != nil {
		return fatal("Failed to setup the gossip agent: ", err)
	}

	metricsConfig := telemetry.Config{
		StatsiteAddr: cfg.StatsiteAddr,
		StatsdAddr:   cfg.StatsdAddr,
		Dump:         p.stderr,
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
	return p.serve(ctx, c.ready)
}

// loadFirstConfig loads the configuration with which the agent starts, and prints its warnings and
// errors. With check, it also lists the files.
func (p *process) loadFirstConfig(ctx context.Context, check bool) (config.Config, error) {
	cfg, files, warnings, loadErr := p.src.Load()
	if check {
		// Root can read files that the service cannot, so load them again as the user of the
		// service.
		switchedUser, err := p.useServiceRights(ctx, files)
		if err != nil {
			return cfg, fatal("", err)
		}
		if switchedUser {
			cfg, files, warnings, loadErr = p.src.Load()
		}
		p.listFiles(files)
	}

	for _, w := range warnings {
		p.printStatus("%s", w)
	}
	if loadErr != nil {
		return cfg, p.reportConfigErrors(loadErr)
	}
	if cfg.DataDir == "" && !cfg.DataDirSet && cfg.SnapshotPath == "" {
		p.printStatus("Warning: this agent will not remember its cluster after a restart, " +
			"because this user has no home directory (set -data-dir)")
	}
	return cfg, nil
}

// serve starts the agent, and runs it until it must stop. When the agent is ready, serve tells
// systemd, and calls onReady unless that is nil.
func (p *process) serve(ctx context.Context, onReady func(signals chan<- os.Signal)) error {
	if err := p.start(ctx); err != nil {
		return err
	}
	p.banner()
	p.agent.ReleaseLog()
	if err := systemd.Notify(systemd.Ready); err != nil {
		p.printError("%w", err)
	}
	if onReady != nil {
		onReady(p.signals)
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

	if p.getenv("NOTIFY_SOCKET") != "" {
		sockets, err := fdstore.Take()
		if err != nil {
			p.printError("service manager: %w", err)
		}
		machine.Inherited = sockets
		machine.Store = fdstore.Put
	}

	if p.supervised() {
		p.notifier, _ = fdstore.OpenNotifier() // if this fails, so does the report of readiness
	}
	if p.notifier != nil {
		machine.Feed = p.feedWatchdog
		machine.Exit = p.exitHung
	}
	return host.With(ctx, machine)
}

func (p *process) listFiles(files []config.File) {
	for _, f := range files {
		if f.Skipped == "" {
			p.printStatus("Read %s", quoted(clean(f.Path)))
		} else {
			p.printStatus("Skipped %s: %s", quoted(clean(f.Path)), f.Skipped)
		}
	}
}

// useServiceRights makes a check by root fail if the service cannot read a file. It reports whether the
// rights have changed.
func (p *process) useServiceRights(ctx context.Context, files []config.File) (bool, error) {
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	name, err := setup.BecomeServiceUser(ctx, paths)
	if name != "" {
		p.printStatus("Checking as the user %s", name)
	}
	return name != "", err
}

// reportConfigErrors prints each error of a configuration on its own line, except the last one. It
// returns that error, which is printed when the command exits.
func (p *process) reportConfigErrors(err error) (last error) {
	list, ok := errors.AsType[config.Errors](err)
	if !ok {
		return fatal("", p.addTagOrigins(err))
	}
	for _, err := range list {
		if err == nil {
			continue
		}
		if last != nil {
			fmt.Fprintln(p.stderr, oneLine(last))
		}
		last = p.reportConfigErrors(err)
	}
	return last
}

// addTagOrigins adds the places where tags are set to an error about their size. Other errors stay.
func (p *process) addTagOrigins(err error) error {
	if errors.Is(err, wire.ErrTagsTooLong) {
		if origins := p.src.TagOrigins(); origins != "" {
			return fmt.Errorf("%w (%s)", err, origins)
		}
	}
	return err
}

// printStatus prints a status message.
func (p *process) printStatus(format string, args ...any) { _ = p.printf("==> "+format+"\n", args...) }

// printError prints an error that does not end the agent.
func (p *process) printError(format string, args ...any) {
	fmt.Fprintln(p.stderr, oneLine(fmt.Errorf("==> "+format, args...)))
}

// fatal formats an error that ends the agent, as Serf does.
func fatal(prefix string, err error) error {
	text := err.Error()
	if prefix == "" {
		first, size := utf8.DecodeRuneInString(text)
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	return fmt.Errorf("==> %s%s", prefix, text)
}

// warningLine returns a function that formats a warning as a line of the agent's log.
func warningLine(format string) func(text string) []byte {
	return func(text string) []byte {
		line := logs.Line(logs.Format(format), hclog.Warn, "agent", text)
		if format == string(logs.JSON) {
			return line
		}
		return append([]byte("    "), line...)
	}
}

// logOutput indents log lines as Serf does, unless they are JSON.
func (p *process) logOutput() io.Writer {
	if p.cfg.LogFormat == string(logs.JSON) {
		return p.stdout
	}
	return indenter{p.stdout}
}

// indenter writes each line, which comes in one Write, after four spaces.
type indenter struct{ w io.Writer }

func (i indenter) Write(line []byte) (int, error) {
	if _, err := i.w.Write(append([]byte("    "), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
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
			return p.end(errStopped)
		}
		return errStopped
	case errors.Is(err, agent.ErrSyslog):
		return fatal("", err)
	case err != nil:
		return fatal("Failed to start the gossip agent: ", p.addTagOrigins(err))
	}
	return nil
}

// banner prints the addresses and the main settings (Serf reference 3.1).
func (p *process) banner() {
	rows := [][2]string{
		{"Node name", quoted(p.cfg.NodeName)},
		{"Bind addr", quoted(p.agent.BindAddr())},
	}
	// The addresses differ, for example, if the agent listens on 0.0.0.0.
	if advertised := p.agent.GossipAddr(); p.cfg.Advertise != "" || advertised != p.agent.BindAddr() {
		rows = append(rows, [2]string{"Advertise addr", quoted(advertised)})
	}
	rows = append(rows, [2]string{"RPC addr", quoted(p.agent.RPCAddr())})

	dns, waiting := p.agent.DNSAddrs()
	for i, addr := range dns {
		dns[i] = quoted(addr)
	}
	hasKey := p.cfg.EncryptKey != "" || p.cfg.KeyringFile != ""
	rows = append(rows,
		[2]string{"DNS addr", cmp.Or(dnsAddrsText(dns, waiting), "off")},
		[2]string{"Web page", cmp.Or(p.agent.WebPage(), "off")},
		[2]string{"Encrypted", fmt.Sprint(hasKey && !p.cfg.AcceptsPlaintext())},
		[2]string{"Snapshot", fmt.Sprint(p.agent.HasSnapshot())},
		[2]string{"Profile", p.cfg.Profile},
		[2]string{"Message Compression Enabled", fmt.Sprint(p.cfg.EnableCompression)},
	)
	if p.cfg.Discover != "" {
		rows = append(rows, [2]string{"mDNS cluster", p.cfg.Discover})
	}

	p.printStatus("gossip agent running!")
	for _, row := range rows {
		_ = p.printf("    %28s %s\n", row[0]+":", row[1])
	}

	if len(p.cfg.StartJoin) > 0 {
		p.printStatus("Joining cluster...(replay: %v)", p.cfg.ReplayOnJoin)
		if n := p.agent.JoinedAtStart(); n > 0 {
			_ = p.printf("    Join completed. Synced with %d initial agents\n", n)
		} else {
			_ = p.printf("    No member answers yet. The agent keeps trying\n")
		}
	}

	_ = p.printf("\n")
	p.printStatus("Log data will now stream in as it occurs:")
	_ = p.printf("\n")
}

func quoted(text string) string { return "'" + text + "'" }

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

// prepareStop handles SIGINT or SIGTERM. It leaves the cluster if the settings ask for that.
func (p *process) prepareStop(ctx context.Context, sig os.Signal) error {
	leaveCluster := p.cfg.LeaveOnTerminate
	if sig == os.Interrupt {
		leaveCluster = !p.cfg.SkipLeaveOnInterrupt
	}

	// Only a stop by systemd waits for running handlers.
	if p.getenv("NOTIFY_SOCKET") != "" {
		p.awaitHandlers(ctx)
	}
	if !leaveCluster {
		return nil
	}
	return p.leave(ctx)
}

// awaitHandlers waits up to handlerWait for the running handlers. The whole agent keeps running
// meanwhile, because handlers may use it. A second signal, other than SIGHUP, ends the wait.
func (p *process) awaitHandlers(ctx context.Context) {
	if !p.agent.HandlersBusy() {
		return
	}

	p.printStatus("Waiting up to %v for handlers...", handlerWait)
	ctx, cancel := context.WithTimeout(ctx, handlerWait)
	defer cancel()

	for p.agent.HandlersBusy() {
		select {
		case <-ctx.Done():
			return
		case reply := <-p.reloads:
			reply <- p.reload()
		case sig := <-p.signals:
			if sig != syscall.SIGHUP {
				return
			}
		case <-time.After(20 * time.Millisecond):
			// Look at the handlers again.
		}
	}
}

// leave leaves the cluster. It ends early after a time limit or a second signal.
func (p *process) leave(ctx context.Context) error {
	p.printStatus("Gracefully shutting down agent...")
	ctx, cancel := context.WithTimeout(ctx, 2*p.cfg.BroadcastTimeout+leaveMargin)
	defer cancel()

	left := startStep(func() error { return p.agent.Leave(ctx) })
	sig, err := p.await(left)
	if err != nil {
		p.printError("Error: could not leave gracefully: %w", err)
	}
	if err != nil || sig != nil {
		return errSilent
	}
	return nil
}

// reload reads files and flags again, and applies them. After an error, the old settings remain,
// unless the agent reports that it has applied a part of the new ones (config.ErrOthersApplied).
func (p *process) reload() reloadResult {
	p.printStatus("Reloading configuration...")
	cfg, warnings, err := loadConfig(p.src)
	for _, w := range warnings {
		p.printStatus("%s", w)
	}

	needRestart := p.cfg.Kept(withInvitation(cfg)) // the changed settings that a reload cannot apply
	resp := api.ReloadResponse{Restart: needRestart, Warnings: warnings}
	if err == nil {
		cfg, err = p.agent.Reload(cfg)
	}

	if errors.Is(err, config.ErrOthersApplied) {
		p.cfg = cfg
		p.printError("Failed to reload configs: %w", err)
		return reloadResult{err: err}
	}
	if err != nil {
		err = p.addTagOrigins(err)
		p.printError("Failed to reload configs: %w (the old ones stay)", err)
		return reloadResult{err: fmt.Errorf("%w (the agent keeps its old configuration)", err)}
	}

	p.cfg = cfg
	return reloadResult{resp: resp}
}

// end stops the agent and returns result, or the error of the stop if result is nil.
// Another signal ends the wait.
func (p *process) end(result error) error {
	defer subprocess.Abandon()
	if result == nil {
		// Turn the watchdog off: a slow disk must not turn a leave into a failure, and so into a
		// restart.
		p.feedWatchdog(0)
	}

	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	stopped := startStep(func() error { return p.agent.Stop(ctx) })
	if _, err := p.await(stopped); err != nil && result == nil {
		return fatal("", err)
	}
	return result
}
