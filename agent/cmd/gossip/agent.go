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
	// leaveSpare is how long a leave on a signal may take beside the two broadcast timeouts in it. Serf gives up after 3 s
	// (Serf reference 3.5), so that a busy host's agent seems to have failed.
	leaveSpare = 5 * time.Second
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
	cfg     config.Config // in use now
	agent   *agent.Agent
	signals chan os.Signal
	reloads reloads

	notifying sync.Mutex
	notifier  func(state string) error // nil unless systemd watches this process
}

// loadConfig reads files and flags.
func loadConfig(src *config.Source) (cfg config.Config, warnings []string, err error) {
	cfg, _, warnings, err = src.Load()
	return cfg, warnings, err
}

// accepted returns the settings as the agent uses them. The agent reports an invitation that cannot be read.
func accepted(cfg config.Config) config.Config {
	cfg, _, _ = config.Accept(cfg)
	return cfg
}

func (c *cli) runAgent(ctx context.Context, src *config.Source, check bool) error {
	subprocess.RelaxTimers()
	if os.Getenv("GOGC") == "" {
		defer collectGarbage()()
	}
	p := &process{cli: c, src: src, signals: make(chan os.Signal, 8), reloads: make(reloads)}
	signal.Notify(p.signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(p.signals)
	machine := host.From(ctx)
	machine.OwnsProcess = true
	if c.getenv("NOTIFY_SOCKET") != "" {
		sockets, err := fdstore.Take()
		if err != nil {
			p.complain("service manager: %w", err)
		}
		machine.Inherited = sockets
		machine.Store = fdstore.Put
	}
	if c.supervised() {
		p.notifier, _ = fdstore.OpenNotifier() // if this fails, so does the report of readiness
	}
	if p.notifier != nil {
		machine.Feed = p.feedWatchdog
		machine.Exit = p.exitHung
	}
	ctx = host.With(ctx, machine)

	src.Invitation = config.Secret(c.getenv(config.InvitationVariable))
	if text, set := os.LookupEnv(config.InvitationVariable); set && text == "" {
		return fatal("", errors.New(config.InvitationVariable+" is empty, so the agent would start a cluster of its own; set or remove it"))
	}
	_ = os.Unsetenv(config.InvitationVariable) // handlers and checks inherit the environment
	cfg, files, warnings, err := src.Load()
	if check {
		changed, denied := p.useServiceRights(ctx, files)
		if denied != nil {
			return fatal("", denied)
		}
		if changed {
			cfg, files, warnings, err = src.Load()
		}
		p.listFiles(files)
	}
	for _, w := range warnings {
		p.say("%s", w)
	}
	if err != nil {
		return p.refuse(err)
	}
	if cfg.DataDir == "" && !cfg.DataDirSet && cfg.SnapshotPath == "" {
		p.say("Warning: this agent will not remember its cluster after a restart, because this user has no home directory (set -data-dir)")
	}
	p.cfg = accepted(cfg)
	logqueue.SurviveBrokenPipe()
	out := logqueue.NewOutput(c.stdout, warningLine(cfg.LogFormat))
	defer out.Close(logWait)
	p.cli = &cli{stdin: c.stdin, stdout: out, stderr: c.stderr, getenv: c.getenv}
	if !check {
		p.say("Starting gossip agent...")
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
	measure := telemetry.Config{
		StatsiteAddr: cfg.StatsiteAddr,
		StatsdAddr:   cfg.StatsdAddr,
		Dump:         p.stderr,
		Log:          p.agent.Logger("metrics"),
	}
	if check {
		if err := (config.Errors{measure.Validate(), p.agent.Check(ctx)}); cmp.Or(err...) != nil {
			return p.refuse(err)
		}
		p.say("The configuration is valid")
		return nil
	}
	figures, err := telemetry.Start(measure)
	if err != nil {
		return fatal("", err)
	}
	defer figures.Stop()
	if err := p.start(ctx); err != nil {
		return err
	}
	p.banner()
	p.agent.ReleaseLog()
	if err := systemd.Notify(systemd.Ready); err != nil {
		p.complain("%w", err)
	}
	if c.ready != nil {
		c.ready(p.signals)
	}
	return p.end(p.wait(ctx))
}

func (p *process) listFiles(files []config.File) {
	for _, f := range files {
		if f.Skipped == "" {
			p.say("Read %s", quoted(clean(f.Path)))
		} else {
			p.say("Skipped %s: %s", quoted(clean(f.Path)), f.Skipped)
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
		p.say("Checking as the user %s", name)
	}
	return name != "", err
}

// refuse reports each error of a configuration on its own line. It returns the last one.
func (p *process) refuse(err error) (last error) {
	list, ok := errors.AsType[config.Errors](err)
	if !ok {
		return fatal("", p.locate(err))
	}
	for _, err := range list {
		if err == nil {
			continue
		}
		if last != nil {
			fmt.Fprintln(p.stderr, oneLine(last))
		}
		last = p.refuse(err)
	}
	return last
}

// locate adds to an error about the size of the tags where they are set.
func (p *process) locate(err error) error {
	if errors.Is(err, wire.ErrTagsTooLong) {
		if origins := p.src.TagOrigins(); origins != "" {
			return fmt.Errorf("%w (%s)", err, origins)
		}
	}
	return err
}

// say prints a status message.
func (p *process) say(format string, args ...any) { _ = p.printf("==> "+format+"\n", args...) }

// complain prints an error that does not end the agent.
func (p *process) complain(format string, args ...any) {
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

// begin runs a step.
func begin(step func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- step() }()
	return result
}

// start starts the agent. A signal cancels the start.
func (p *process) start(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	started := begin(func() error { return p.agent.Start(ctx) })
	sig, err := p.await(started)
	switch {
	case sig != nil:
		p.say("Caught signal: %v", sig)
		cancel()
		if <-started == nil { // the start was complete before the signal took effect
			return p.end(errStopped)
		}
		return errStopped
	case errors.Is(err, agent.ErrSyslog):
		return fatal("", err)
	case err != nil:
		return fatal("Failed to start the gossip agent: ", p.locate(err))
	}
	return nil
}

// banner prints the addresses and the main settings (Serf reference 3.1).
func (p *process) banner() {
	rows := [][2]string{
		{"Node name", quoted(p.cfg.NodeName)},
		{"Bind addr", quoted(p.agent.BindAddr())},
	}
	if told := p.agent.GossipAddr(); p.cfg.Advertise != "" || told != p.agent.BindAddr() { // for example, if it listens on 0.0.0.0
		rows = append(rows, [2]string{"Advertise addr", quoted(told)})
	}
	rows = append(rows, [2]string{"RPC addr", quoted(p.agent.RPCAddr())})
	dns, waiting := p.agent.DNSAddrs()
	for i, addr := range dns {
		dns[i] = quoted(addr)
	}
	rows = append(rows,
		[2]string{"DNS addr", cmp.Or(dnsAddrsText(dns, waiting), "off")},
		[2]string{"Web page", cmp.Or(p.agent.WebPage(), "off")},
		[2]string{"Encrypted", fmt.Sprint((p.cfg.EncryptKey != "" || p.cfg.KeyringFile != "") && !p.cfg.AcceptsPlaintext())},
		[2]string{"Snapshot", fmt.Sprint(p.agent.HasSnapshot())},
		[2]string{"Profile", p.cfg.Profile},
		[2]string{"Message Compression Enabled", fmt.Sprint(p.cfg.EnableCompression)},
	)
	if p.cfg.Discover != "" {
		rows = append(rows, [2]string{"mDNS cluster", p.cfg.Discover})
	}
	p.say("gossip agent running!")
	for _, row := range rows {
		_ = p.printf("    %28s %s\n", row[0]+":", row[1])
	}
	if len(p.cfg.StartJoin) > 0 {
		p.say("Joining cluster...(replay: %v)", p.cfg.ReplayOnJoin)
		if n := p.agent.JoinedAtStart(); n > 0 {
			_ = p.printf("    Join completed. Synced with %d initial agents\n", n)
		} else {
			_ = p.printf("    No member answers yet. The agent keeps trying\n")
		}
	}
	_ = p.printf("\n")
	p.say("Log data will now stream in as it occurs:")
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
				// The exit code is 0, as in Serf. A service manager would otherwise restart the agent
				// forever, and each run would disturb the owner of the name. An invited agent waits in its next run.
				p.complain("Error: %w", err)
			case err != nil:
				return fatal("", err)
			}
			return nil
		case reply := <-p.reloads:
			reply <- p.reload()
		case sig := <-p.signals:
			p.say("Caught signal: %v", sig)
			var graceful bool
			switch sig {
			case syscall.SIGHUP:
				p.reload()
				continue
			case os.Interrupt:
				graceful = !p.cfg.SkipLeaveOnInterrupt
			default:
				graceful = p.cfg.LeaveOnTerminate
			}
			if p.getenv("NOTIFY_SOCKET") != "" {
				p.awaitHandlers(ctx)
			}
			if !graceful {
				return nil
			}
			return p.leave(ctx)
		}
	}
}

// awaitHandlers keeps the whole agent running meanwhile, because handlers may use it. A second
// signal ends the wait.
func (p *process) awaitHandlers(ctx context.Context) {
	if !p.agent.HandlersBusy() {
		return
	}
	p.say("Waiting up to %v for handlers...", handlerWait)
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
		}
	}
}

// leave leaves the cluster. It ends early after a time limit or a second signal.
func (p *process) leave(ctx context.Context) error {
	p.say("Gracefully shutting down agent...")
	ctx, cancel := context.WithTimeout(ctx, 2*p.cfg.BroadcastTimeout+leaveSpare)
	defer cancel()
	sig, err := p.await(begin(func() error { return p.agent.Leave(ctx) }))
	if err != nil {
		p.complain("Error: could not leave gracefully: %w", err)
	}
	if err != nil || sig != nil {
		return errSilent
	}
	return nil
}

// reload reads files and flags again. After a refusal, the old settings remain.
func (p *process) reload() reloaded {
	p.say("Reloading configuration...")
	cfg, warnings, err := loadConfig(p.src)
	for _, w := range warnings {
		p.say("%s", w)
	}
	resp := api.ReloadResponse{Restart: p.cfg.Kept(accepted(cfg)), Warnings: warnings}
	if err == nil {
		cfg, err = p.agent.Reload(cfg)
	}
	if errors.Is(err, config.ErrOthersApplied) {
		p.cfg = cfg
		p.complain("Failed to reload configs: %w", err)
		return reloaded{err: err}
	}
	if err != nil {
		err = p.locate(err)
		p.complain("Failed to reload configs: %w (the old ones stay)", err)
		return reloaded{err: fmt.Errorf("%w (the agent keeps its old configuration)", err)}
	}
	p.cfg = cfg
	return reloaded{resp: resp}
}

// end stops the agent and returns result, or the error of the stop if result is nil. Another signal ends the wait.
func (p *process) end(result error) error {
	defer subprocess.Abandon()
	if result == nil { // a slow disk must not turn a leave into a failure, and so into a restart
		p.feedWatchdog(0)
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if _, err := p.await(begin(func() error { return p.agent.Stop(ctx) })); err != nil && result == nil {
		return fatal("", err)
	}
	return result
}
