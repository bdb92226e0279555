package main

import (
	"context"
	"flag"
	"io"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// initFlags defines the flags that only init accepts. Their descriptions are in flagHelp.
func initFlags(fs *flag.FlagSet, r *setup.Request) {
	fs.StringVar(&r.Service, "service", "", "")
	fs.StringVar(&r.Listen, "listen", "", "")
	fs.Func("host", "", func(name string) error {
		r.Hosts = append(r.Hosts, name)
		return nil
	})
	fs.BoolVar(&r.Routes, "routes", false, "")
	fs.Func("domain", "", func(name string) error {
		r.Domains = append(r.Domains, name)
		return nil
	})
	fs.StringVar(&r.Cert, "cert", "", "")
	fs.StringVar(&r.CertKey, "cert-key", "", "")
	fs.Func("trusted-proxy", "", func(network string) error {
		r.TrustedProxies = append(r.TrustedProxies, network)
		return nil
	})
	fs.StringVar(&r.Mode, "mode", "", "")
	fs.BoolVar(&r.Remove, "remove", false, "")
	fs.StringVar(&r.Name, "name", "", "")
	fs.StringVar(&r.Unit, "unit", "", "")
	fs.StringVar(&r.PIDFile, "pid-file", "", "")
	fs.StringVar(&r.Dir, "dir", "", "")
	fs.BoolVar(&r.Restart, "restart", false, "")
	fs.BoolVar(&r.TakeOver, "take-over", false, "")
}

// initBalancer implements "gossip-lbsync init".
func initBalancer(ctx context.Context, in invocation) (int, error) {
	r := in.opt.setup
	r.Kind = in.opt.args[0]
	r.Config = packageConfig
	r.DryRun = in.opt.dryRun
	r.Timeout = in.opt.timeout
	if len(in.opt.config) > 1 {
		return exitError, usagef("init edits one file, but -config is repeated")
	}
	if len(in.opt.config) == 1 {
		r.Config = in.opt.config[0]
	}

	if err := r.Check(); err != nil {
		return exitError, usageError{err}
	}
	if err := setup.Run(ctx, r, initHost(in)); err != nil {
		return exitError, err
	}
	return exitOK, nil
}

// initHost gives package setup the output, systemctl, and a preview that prints no report.
func initHost(in invocation) setup.Host {
	return setup.Host{
		Out:       in.stdout,
		Err:       in.stderr,
		Systemctl: setup.Systemctl,
		Preview: func(ctx context.Context, cfg *config.Config) (reconcile.Report, error) {
			// init writes the file of this preview, so it may have only backends that are saved.
			in.opt.savedTable = true
			cfg, err := record.Expand(cfg)
			if err != nil {
				return reconcile.Report{}, err
			}
			return preview(ctx, invocation{cfg, in.opt, io.Discard, in.stderr})
		},
	}
}
