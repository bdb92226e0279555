package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/export"
	"github.com/gossip/gossip/agent/textfile"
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

func kvImportCommand() *command {
	return &command{
		name:     "kv import",
		args:     "[options] [file|-]",
		synopsis: "Write the entries of 'kv export'",
		help: `Write the entries of 'gossip kv export' or 'consul kv export' from a file or standard input. Other
keys are not changed. Nothing is written unless the whole input is valid and fits into the store.
If the import is interrupted, run it again.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			rpc := c.rpcFlags(fs)
			force := forceFlag(fs)
			check := fs.Bool("check", false, "only check the input and the room in the store")
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one file, or none for standard input")
				}
				entries, err := c.readExport(append(args, "-")[0])
				if err != nil {
					return failed(nothingImported, err)
				}
				// An agent closes the connection after a command that it does not know.
				err = rpc.with(ctx, func(cl *client.Client) (err error) {
					entries, err = c.planImport(ctx, cl, entries, *force)
					return err
				})
				switch {
				case errors.Is(err, client.ErrUnsupported) && *check:
					return errors.New("the input is valid, but the agent is too old to check the room in its store")
				case errors.Is(err, client.ErrUnsupported):
					fmt.Fprintln(c.stderr, "warning: the agent is too old to check the room in its store before the import")
				case err != nil:
					return err
				case *check:
					return c.printf("%d entries can be imported\n", len(entries))
				}
				return rpc.with(ctx, func(cl *client.Client) error { return c.kvImport(ctx, cl, entries, *force) })
			}
		},
	}
}

const (
	nothingImported = "Nothing was imported"
	// maxImport is the maximum size of a file. Other input has a lower limit, because it may be
	// endless, and fills the memory before that is known.
	maxImport      = 1 << 30
	maxPipedImport = 128 << 20
	// Limits of one request. Agents accept 1 MiB, and each write has about 60 bytes of field names.
	batchCount    = 2000
	batchBytes    = 900 << 10
	batchOverhead = 100
)

func (c *cli) readExport(arg string) ([]api.Entry, error) {
	in, name := c.stdin, inputName(arg)
	if arg != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	limit := maxPipedImport
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			limit = maxImport
		}
	}
	var entries []api.Entry
	text, err := textfile.Read(in, limit)
	if err == nil {
		entries, err = export.Parse(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return entries, nil
}

// batches splits entries into parts that fit into a request.
func batches(entries []api.Entry) iter.Seq[[]api.Entry] {
	return func(yield func([]api.Entry) bool) {
		start, size := 0, 0
		for i, e := range entries {
			need := batchOverhead + len(e.Key) + len(e.Value)
			if i-start == batchCount || size+need > batchBytes {
				if !yield(entries[start:i]) {
					return
				}
				start, size = i, 0
			}
			size += need
		}
		if start < len(entries) {
			yield(entries[start:])
		}
	}
}

// planImport checks that the agent will accept the entries, and returns them in the order in which
// they fit: first those that free room. After an error, it returns them unchanged.
func (c *cli) planImport(ctx context.Context, cl *client.Client, entries []api.Entry, force bool) ([]api.Entry, error) {
	var shrinking, growing []api.Entry
	var need int64
	for batch := range batches(entries) {
		req := api.KVRoomRequest{Force: force, Sizes: make([]api.KVSize, len(batch))}
		for i, e := range batch {
			req.Sizes[i] = api.KVSize{Key: e.Key, Size: len(e.Value)}
		}
		resp, err := cl.KVRoom(ctx, req)
		if err != nil {
			return entries, failed(nothingImported, err)
		}
		for i, growth := range resp.Growth[:min(len(batch), len(resp.Growth))] {
			if need += int64(growth); growth > 0 {
				growing = append(growing, batch[i])
			} else {
				shrinking = append(shrinking, batch[i])
			}
		}
	}
	room, err := cl.KVRoom(ctx, api.KVRoomRequest{Force: force})
	switch {
	case err != nil:
	case len(shrinking)+len(growing) != len(entries):
		err = errors.New("the agent's answer is incomplete")
	case len(growing) > 0 && need > room.Free:
		err = fmt.Errorf("the entries need %d bytes, and the store has %d free, apart from the room of deleted keys; raise kv_limit on all agents by at least %d",
			need, room.Free, (need-room.Free+1<<20-1)>>20)
	}
	if err != nil {
		return entries, failed(nothingImported, err)
	}
	if room.Incomplete != "" {
		fmt.Fprintf(c.stderr, "warning: the room was checked only against the entries of this agent: %s\n", clean(room.Incomplete))
	}
	return append(shrinking, growing...), nil
}

func (c *cli) kvImport(ctx context.Context, cl *client.Client, entries []api.Entry, force bool) error {
	progress := progressLog{out: c.stderr}
	done, unsaved := 0, ""
	for batch := range batches(entries) {
		req := api.KVWriteRequest{Force: force, Writes: make([]api.KVWrite, len(batch))}
		for i, e := range batch {
			req.Writes[i] = api.KVWrite{Key: e.Key, Value: e.Value, Flags: e.Flags}
		}
		resp, err := writeWhenAllowed(ctx, cl, req)
		if err != nil {
			return failed(fmt.Sprintf("Error after %d of %d entries, at key %q", done, len(entries), batch[0].Key), err)
		}
		c.warnSuperseded(resp.Superseded)
		unsaved = resp.Unsaved // a save includes all earlier changes
		if done += len(batch); done < len(entries) {
			progress.printf("Wrote %d of %d entries\n", done, len(entries))
		}
	}
	c.warnUnsaved(unsaved)
	return c.printf("Imported %d entries\n", len(entries))
}

// writeWhenAllowed repeats a write while other clients use up the write rate.
func writeWhenAllowed(ctx context.Context, cl *client.Client, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	for {
		resp, err := cl.KVChange(ctx, req)
		if !errors.Is(err, api.ErrWriteRate) {
			return resp, err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return resp, ctx.Err()
		}
	}
}
