package main

import (
	"context"

	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// This file connects a reconcile.Finder to the commands. Without routes and service "*", there is none.

// loadConfig reads a configuration, with the services and routes of its saved table.
func loadConfig(paths []string) (*config.Config, error) {
	cfg, err := config.Load(paths...)
	if err != nil {
		return nil, err
	}
	return record.Expand(cfg)
}

// restartFinder gives the current configuration its finder.
func (d *daemon) restartFinder(ctx context.Context) {
	d.stopFinder()
	d.stopFinder = func() {}
	old := d.finder.Swap(nil)
	rules := d.cfg.Rules()
	if !rules.Any() {
		return
	}

	// The old finder may have given out more numbers since the configuration was read.
	table := d.cfg.Table
	if old != nil && len(rules.Domains) > 0 && old.Table().Next > table.Next {
		table = old.Table()
	}
	finder := reconcile.NewFinder(d.cfg, table, d.conns.watcher, d.store, d.log)
	d.finder.Store(finder)
	d.stopFinder = background(ctx, func(ctx context.Context) { finder.Run(ctx, d.loop.Load) })
}

// tableChanged signals that the finder may have a new table. It is nil without a finder.
func (d *daemon) tableChanged() <-chan struct{} {
	if finder := d.finder.Load(); finder != nil {
		return finder.Changed()
	}
	return nil
}

func (d *daemon) findings() reconcile.Findings {
	if finder := d.finder.Load(); finder != nil {
		return finder.Findings()
	}
	return reconcile.Findings{}
}

// settledLoop returns the current loop. It waits for switchTable, because the next loop would not see an
// order that reaches the old one.
func (d *daemon) settledLoop() *reconcile.Loop {
	d.switching.RLock()
	defer d.switching.RUnlock()
	return d.loop.Load()
}

// switchTable stops the loop, and replaces it by one that continues it with the services and routes of
// cfg.
func (d *daemon) switchTable(cfg *config.Config, stopLoop func()) error {
	d.switching.Lock()
	defer d.switching.Unlock()

	old := d.loop.Load()
	old.WillContinue()
	stopLoop()
	d.earlier = old.HandOver()
	d.prune(cfg)

	var targets []*apply.Updater
	for i, t := range d.targets {
		targets = append(targets, t.Successor(cfg.Targets[i]))
	}
	o := d.loopOptions(cfg)
	o.Continues = old
	loop, err := newLoop(o, targets)
	if err != nil {
		return err
	}

	d.cfg = cfg
	d.targets = targets
	d.loop.Store(loop)
	old.ForgetMetrics(loop)
	d.log.Info("services or routes changed", "services", len(cfg.Services), "routes", len(cfg.Table.Owners))
	return nil
}

// prune deletes the records of found services that cfg lacks.
func (d *daemon) prune(cfg *config.Config) {
	if err := d.store.Prune(d.cfg, cfg); err != nil {
		d.log.Error("cannot delete the record of a service that is gone", "error", err)
	}
}

// findOnce searches for services and routes before a single pass, and returns o with the result.
func findOnce(ctx context.Context, in invocation, o reconcile.Options, mode reconcile.Mode) (reconcile.Options, error) {
	before, err := reconcile.New(o)
	if err != nil {
		return o, err
	}
	finder := reconcile.NewFinder(o.Config, o.Config.Table, o.Source, o.Store, nil)
	if err := finder.Once(ctx, before, mode, progress(in.stderr)); err != nil {
		return o, err
	}

	o.Config = in.cfg.Expand(finder.Table())
	o.Findings = finder.Findings
	if mode != reconcile.Preview {
		err = o.Store.Prune(in.cfg, o.Config)
	}
	return o, err
}
