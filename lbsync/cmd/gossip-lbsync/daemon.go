package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/systemd"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/permit"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/render"
	"github.com/gossip/gossip/lbsync/internal/setup"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// daemon implements "gossip-lbsync run". Each configuration has its own loop.
type daemon struct {
	loop    atomic.Pointer[reconcile.Loop] // the current one
	opt     options
	cfg     *config.Config
	targets []*apply.Updater // of cfg
	store   *record.Store
	log     *slog.Logger
	counts  *reconcile.Metrics
	watch   *following
	reloads chan chan<- error // requests, each with the channel for its result
}

func run(ctx context.Context, in invocation) (int, error) {
	// Register first: an unhandled SIGHUP would end the process.
	signals, forget := operatorSignals()
	defer forget()
	var level slog.Level
	if err := level.UnmarshalText([]byte(in.opt.logLevel)); err != nil {
		return exitError, usagef("-log-level is %q; want debug, info, warn or error", in.opt.logLevel)
	}
	d := &daemon{opt: in.opt, cfg: in.cfg, log: newLogger(in.stderr, in.opt.logFormat, level)}
	var err error
	if in.opt.dryRun {
		d.store = record.DryRun(in.cfg.StateDir)
	} else if d.store, err = openStore(in.cfg); err != nil {
		return exitError, err
	}
	defer func() { _ = d.store.Close() }()
	for _, path := range d.store.Damaged() {
		d.log.Warn("moved a damaged record aside and continue without it", "file", path+".damaged")
	}
	d.counts = reconcile.NewMetrics()
	d.watch = follow(ctx, d.cfg, d.log)
	defer func() { d.watch.stop() }()
	if d.targets, err = newTargets(d.cfg, d.store); err != nil {
		return exitError, err
	}
	loop, err := d.build(d.cfg, d.targets)
	if err != nil {
		return exitError, err
	}
	d.loop.Store(loop)
	if !in.opt.dryRun { // the socket belongs to the owner of the directory
		d.reloads = make(chan chan<- error)
		orders, err := control.Listen(d.cfg.StateDir, d.loop.Load, func() ([]string, error) { return d.reload(ctx) })
		if err != nil {
			return exitError, err
		}
		defer orders.Close()
	}
	if d.cfg.HTTP != "" {
		web, err := control.ListenTCP(d.cfg.HTTP, d.loop.Load, d.counts.Registry)
		if err != nil {
			return exitError, err
		}
		defer web.Close()
		d.log.Info("metrics and health", "address", web.Addr())
	}
	d.log.Info("following", "agent", d.cfg.Source.Address, "services", len(d.cfg.Services), "targets", len(d.cfg.Targets), "version", thisBuild().Version)
	if err := d.serve(ctx, signals); err != nil {
		return exitError, err
	}
	d.log.Info("stopped; the load balancers keep their servers")
	return exitOK, nil
}

func (d *daemon) build(cfg *config.Config, targets []*apply.Updater) (*reconcile.Loop, error) {
	for _, advice := range cfg.Deprecations() {
		d.log.Warn(advice)
	}
	for _, t := range targets {
		t.CheckUnchanged()
	}
	return newLoop(reconcile.Options{
		Config:    cfg,
		Source:    d.watch.watcher,
		Permits:   d.watch.permits,
		Store:     d.store,
		Log:       d.log,
		Metrics:   d.counts,
		DryRun:    d.opt.dryRun,
		Unused:    setup.Unused,
		Certified: setup.Certified,
		HostNames: setup.HostNames,
	}, targets)
}

// serve runs loops until ctx ends, and handles signals. It fails if the state cannot be read.
func (d *daemon) serve(ctx context.Context, signals <-chan os.Signal) error {
	var beat sync.WaitGroup
	defer beat.Wait()
	beating, stop := context.WithCancel(ctx)
	defer stop()
	latest := time.Now().Add(d.cfg.Source.Timeout + d.cfg.Source.Settle)
	beat.Go(func() { d.notifyManager(beating, latest) })
	for {
		running, end := context.WithCancel(ctx)
		var wg sync.WaitGroup
		loop := d.loop.Load()
		wg.Go(func() { loop.Run(running) })
		cfg, result := d.until(ctx, signals)
		end()
		wg.Wait()
		if cfg == nil {
			return nil
		}
		err := d.take(ctx, cfg)
		result <- err
		if err != nil {
			d.log.Error("invalid new configuration; keeping the old one", "error", err)
			if loop, err = d.build(d.cfg, d.targets); err != nil {
				return err
			}
			d.loop.Store(loop)
		}
	}
}

// reloadWait is how long a reload waits for the targets. It is below the timeout of package control.
const reloadWait = 7 * time.Second

// reload is SIGHUP with a result, which includes the first pass of each target. untried has the
// targets without one.
func (d *daemon) reload(ctx context.Context) (untried []string, err error) {
	wait, cancel := context.WithTimeout(ctx, reloadWait)
	defer cancel()
	result := make(chan error, 1)
	select {
	case d.reloads <- result:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := <-result; err != nil {
		return nil, err
	}
	if untried, err = d.loop.Load().FirstPasses(wait); err != nil {
		err = fmt.Errorf("the new configuration is in use, but a target fails with it, and keeps its old files: %w", err)
	}
	return untried, err
}

// until handles signals and requests until there is a new configuration, and locks its files. It also returns where to
// send the result of the reload. It returns nil if ctx ends.
func (d *daemon) until(ctx context.Context, signals <-chan os.Signal) (*config.Config, chan<- error) {
	for {
		result := make(chan<- error, 1) // a signal has no reader
		select {
		case <-ctx.Done():
			return nil, nil
		case result = <-d.reloads:
		case s := <-signals:
			if !isReload(s) {
				d.log.Info("comparing everything now", "signal", s)
				d.loop.Load().Resync()
				continue
			}
		}
		cfg, err := config.Load(d.opt.config...)
		if err == nil && (cfg.StateDir != d.cfg.StateDir || cfg.HTTP != d.cfg.HTTP) {
			err = errors.New("changes of state_dir and http require a restart")
		}
		if err == nil {
			err = d.tryTemplates(cfg)
		}
		if err == nil {
			err = d.store.Lock(dests(cfg.Targets)...)
		}
		if err != nil {
			d.log.Error("invalid new configuration; keeping the old one", "error", err)
			result <- err
			continue
		}
		return cfg, result
	}
}

// tryTemplates executes the templates of a new configuration. A valid one may fail for the sample
// servers of check, which have no tags, or lack an entry that is not read yet. So other errors than
// unknown names count only if the current members cause one, too.
func (d *daemon) tryTemplates(cfg *config.Config) error {
	targets, err := newTargets(cfg, record.Peek(cfg.StateDir))
	if err != nil {
		return err
	}
	for _, t := range targets {
		current, complete := d.loop.Load().Input(t)
		sample := samples(cfg)
		sample.Entries = current.Entries
		sampleErr := t.Try(sample)
		currentErr := t.Try(current)
		switch {
		case errors.As(sampleErr, new(render.NameError)):
			return sampleErr
		case errors.As(currentErr, new(render.NameError)):
			return currentErr
		case sampleErr != nil && currentErr != nil && complete && len(t.Traits().Entries) == 0:
			return currentErr
		}
	}
	return nil
}

// take creates the loop for a new configuration.
func (d *daemon) take(ctx context.Context, cfg *config.Config) error {
	targets, err := newTargets(cfg, d.store)
	if err != nil {
		return err
	}
	old := d.watch
	if cfg.Source != d.cfg.Source || !slices.Equal(groups(cfg), groups(d.cfg)) || !slices.Equal(source.Services(cfg), source.Services(d.cfg)) ||
		!slices.Equal(source.Failovers(cfg), source.Failovers(d.cfg)) || !slices.Equal(source.Required(cfg), source.Required(d.cfg)) ||
		source.AllSites(cfg) != source.AllSites(d.cfg) {
		d.watch = follow(ctx, cfg, d.log)
		if cfg.Source == d.cfg.Source {
			d.watch.watcher.Continue(ctx, old.watcher)
		}
		if view, _ := old.watcher.Watch(); view.Connected && cfg.Source.Address == d.cfg.Source.Address {
			err = d.watch.watcher.Refusal(ctx) // no service would be updated any more
		}
	}
	var loop *reconcile.Loop
	if err == nil {
		loop, err = d.build(cfg, targets)
	}
	if err != nil {
		if d.watch != old {
			d.watch.stop()
			d.watch = old
		}
		return err
	}
	if d.watch != old {
		old.stop()
	}
	for _, old := range d.cfg.Services {
		if !slices.ContainsFunc(cfg.Services, func(s config.Service) bool { return s.Name == old.Name }) {
			d.counts.Forget("service", old.Name)
		}
	}
	for _, old := range d.cfg.Targets {
		if !slices.ContainsFunc(cfg.Targets, func(t config.Target) bool { return t.ID() == old.ID() }) {
			d.counts.Forget("target", old.ID())
		}
	}
	d.cfg = cfg
	d.targets = targets
	d.store.Keep(dests(cfg.Targets)...)
	d.loop.Store(loop)
	d.log.Info("configuration reloaded", "services", len(cfg.Services), "targets", len(cfg.Targets))
	return nil
}

// notifyManager notifies the service manager when every target has made a pass, and then regularly
// that the loop is alive. The boot waits for the first message, so it is sent by latest even if a
// target still waits for the agent.
func (d *daemon) notifyManager(ctx context.Context, latest time.Time) {
	send := func(state string) {
		if err := systemd.Notify(state); err != nil {
			d.log.Warn("cannot notify the service manager", "error", err)
		}
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	ready := false
	watchdog := systemd.WatchdogInterval()
	var told time.Time
	for {
		select {
		case <-ctx.Done():
			send(systemd.Stopping)
			return
		case <-tick.C:
		}
		if !ready && (d.loop.Load().Started() || time.Now().After(latest)) {
			ready = true
			send(systemd.Ready)
			tick.Reset(time.Second)
		}
		if watchdog > 0 && time.Since(told) >= watchdog && d.loop.Load().Alive() {
			told = time.Now()
			send(systemd.Watchdog)
		}
	}
}

// following holds the connections to the agent.
type following struct {
	watcher *source.Watcher
	permits reconcile.Permits // nil if no target is in a group
	stop    func()
}

// follow connects to the agent. The logger is optional.
func follow(ctx context.Context, cfg *config.Config, log *slog.Logger) *following {
	ctx, cancel := context.WithCancel(ctx)
	watcher := source.New(cfg, log)
	f := &following{watcher: watcher}
	var wg sync.WaitGroup
	wg.Go(func() { _ = watcher.Run(ctx) })
	if groups := groups(cfg); len(groups) > 0 {
		permits := permit.New(source.Queries(cfg.Source), groups, log)
		f.permits = permits
		wg.Go(func() { permits.Run(ctx) })
	}
	f.stop = func() {
		cancel()
		wg.Wait()
	}
	return f
}
