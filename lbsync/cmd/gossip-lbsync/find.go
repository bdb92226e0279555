package main

import (
	"context"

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
	finder := reconcile.NewFinder(o.Config, o.Source, o.Store, nil)
	if err := finder.Once(ctx, before, mode, progress(in.stderr)); err != nil {
		return o, err
	}

	o.Config = in.cfg.Expand(finder.Table())
	o.Finder = finder
	if mode != reconcile.Preview {
		err = o.Store.Prune(in.cfg, o.Config)
	}
	return o, err
}
