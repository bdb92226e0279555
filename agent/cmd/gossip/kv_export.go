package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/export"
)

// progressLog prints at most one line a second.
type progressLog struct {
	out  io.Writer
	last time.Time
}

func (p *progressLog) printf(format string, args ...any) {
	if now := time.Now(); now.Sub(p.last) >= time.Second {
		p.last = now
		fmt.Fprintf(p.out, format, args...)
	}
}

func kvExportCommand() *command {
	return &command{
		name:     "kv export",
		args:     "[options] [prefix]",
		synopsis: "Print entries as JSON for 'kv import'",
		help: `Print all entries, or the entries with a prefix, in the JSON format of 'consul kv export'. If the
agent may lack entries of its cluster, nothing is printed, and the exit code is 1.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			rpc := c.rpcFlags(fs)
			stale := fs.Bool("stale", false, "Export what the agent has, even if it is isolated or may lack entries")
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one prefix, or none to export all entries")
				}
				return rpc.with(ctx, func(cl *client.Client) error { return c.kvExport(ctx, cl, strings.Join(args, ""), *stale) })
			}
		},
	}
}

func (c *cli) kvExport(ctx context.Context, cl *client.Client, prefix string, stale bool) error {
	var entries []api.Entry
	progress := progressLog{out: c.stderr, last: time.Now()} // a quick backup by cron prints nothing
	for page, err := range cl.KVExport(ctx, prefix, stale) {
		if err != nil {
			if !stale && !errors.Is(err, client.ErrAuth) {
				err = fmt.Errorf("%w; -stale exports what this agent has", err)
			}
			return failed("Error reading entries", err)
		}
		entries = append(entries, page...)
		progress.printf("Read %d entries\n", len(entries))
	}
	if err := kvKnowsCluster(ctx, cl); err != nil && !stale { // earlier agents do not check that
		return failed("Error reading entries", err)
	}
	protected, err := cl.KVProtected(ctx, api.KVProtectedRequest{Prefix: prefix, Stale: true})
	if err != nil && !errors.Is(err, client.ErrUnsupported) {
		return failed("Error reading the protected keys", err)
	}
	listed := entries
	for _, key := range protected {
		if _, found := slices.BinarySearchFunc(listed, key, func(e api.Entry, key string) int { return strings.Compare(e.Key, key) }); !found {
			entries = append(entries, api.Entry{Key: key, Protected: true, Deleted: true})
		}
	}
	if err := export.Write(c.stdout, slices.Values(entries)); err != nil {
		return failed("Error writing the export", err)
	}
	return nil
}

// kvKnowsCluster returns an error while the agent has not found its cluster.
func kvKnowsCluster(ctx context.Context, cl *client.Client) error {
	_, confidence, err := cl.View(ctx)
	if err == nil && confidence != nil && !confidence.Synced {
		return errors.New(confidence.Distrust())
	}
	return err
}
