package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/route"
	"github.com/gossip/gossip/lbsync/internal/source"
)

const (
	// tableInterval is the shortest time between two tables, each of which waits for the disk.
	tableInterval = time.Second
	// findPause combines the changes of instances that are registered together.
	findPause = 50 * time.Millisecond
	// findRetry is the time after which a failed write is repeated, or a distrust is tested again.
	findRetry = 2 * time.Second
)

// Findings is what a Finder has to report besides its table.
type Findings struct {
	List      []route.Finding
	Unwritten map[string]error // why the entry of a free route could not be written, by route
	Waits     string           // why the table cannot change now, as a clause
	Err       error            // why it cannot change without a repair
}

// Finder follows the cluster for a configuration with routes or service "*". It writes the entries of
// free routes, and saves each new table before the loop may use it.
type Finder struct {
	agent  config.Source
	rules  route.Rules
	source Source
	store  *record.Store
	log    *slog.Logger

	saved   bool          // this finder has saved table
	waiting route.Waiting // as of the last search
	once    bool          // it makes only one search

	mu       sync.Mutex
	table    route.Table
	findings Findings
	idle     map[string]bool // routes with a finding route.Idle in the search for table
}

// NewFinder returns a finder that continues from the table of a configuration.
func NewFinder(cfg *config.Config, src Source, store *record.Store, log *slog.Logger) *Finder {
	return &Finder{
		agent:  cfg.Source,
		rules:  cfg.Rules(),
		source: src,
		store:  store,
		log:    cmp.Or(log, slog.New(slog.DiscardHandler)),
		table:  cfg.Table,
	}
}

// Table returns the newest table.
func (f *Finder) Table() route.Table {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.table
}

// Findings returns the result of the last search.
func (f *Finder) Findings() Findings {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.findings
}

// Run searches after each change of the members or the entries, until ctx ends. It gives each new
// table to the loop, which knows whether a view can be trusted.
func (f *Finder) Run(ctx context.Context, loop *Loop) {
	var watch sync.WaitGroup
	defer watch.Wait()
	owners := source.NewEntries(nil)
	if len(f.rules.Domains) > 0 {
		owners = source.NewOwners()
		watch.Go(func() { owners.Run(ctx, f.agent) })
	}

	for {
		start := time.Now()
		view, viewChanged := f.source.Watch()
		entries, entriesChanged := owners.Watch()
		before := f.Table()

		distrust, until := loop.distrustOfTable(view, f.agent.Settle)
		var findings Findings
		switch {
		case distrust != "":
			findings.Waits = distrust
		case entries.Failed:
			findings.Err = errors.New(entries.Unknown)
		case entries.Unknown != "":
			findings.Waits = entries.Unknown
		default:
			findings = f.search(ctx, view.Members, entries.Entries, Apply)
		}
		f.report(findings)
		if findings.Waits != "" {
			f.waiting = nil // an unreliable view does not show that a claim has stayed live
		}

		pause := min(max(findPause, 9*time.Since(start)), tableInterval)
		if table := f.Table(); !table.Equal(before) {
			pause = tableInterval
			loop.SetTable(ctx, table)
		}

		var retry <-chan time.Time
		if !until.IsZero() {
			retry = time.After(time.Until(until))
		} else if findings.Waits != "" || findings.Err != nil || len(findings.Unwritten) > 0 || len(f.waiting) > 0 {
			retry = time.After(findRetry)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		select {
		case <-viewChanged:
		case <-entriesChanged:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// Once makes one search, for a single pass in that mode. loop has the configuration from before.
func (f *Finder) Once(ctx context.Context, loop *Loop, mode Mode, progress func(string)) error {
	f.once = true
	settle := f.agent.Settle
	if mode == Preview {
		settle = 0
	}
	view, err := loop.await(ctx, settle, progress)
	if err != nil {
		return err
	}
	if distrust, _ := loop.distrustOfTable(view, settle); distrust != "" {
		f.report(Findings{Waits: distrust})
		return nil
	}

	var entries []api.Entry
	if len(f.rules.Domains) > 0 {
		if entries, err = source.ReadOwners(ctx, f.agent); err != nil {
			f.report(Findings{Err: unreadOwners(err)})
			return nil
		}
	}
	f.report(f.search(ctx, view.Members, entries, mode))
	return nil
}

func unreadOwners(err error) error {
	return fmt.Errorf("cannot read the entries %s* of the agent: %w", route.Prefix, err)
}

// search finds the next table. Unless the mode is Preview, it writes the missing entries, and saves
// the table. After an error, the table stays.
func (f *Finder) search(ctx context.Context, members []api.Member, entries []api.Entry, mode Mode) (out Findings) {
	last := f.Table()
	next, list := last.Find(f.rules, members, entries)

	free, waiting, err := f.freeRoutes(ctx, list)
	if err != nil {
		return Findings{Err: unreadOwners(err)}
	}
	if len(free) > 0 && mode != Preview {
		out.Unwritten = source.CreateOwners(ctx, f.agent, free)
	}

	// The entries arrive on their own connection, so they can be older than the trusted view. The
	// requests of a route that seemed to be retired would reach another service.
	if len(f.rules.Domains) > 0 && (len(free)+len(waiting) > 0 || next.Retires(last) || last.Lost) {
		current, err := source.ReadOwners(ctx, f.agent)
		if err != nil {
			return Findings{Err: unreadOwners(err)}
		}
		if mode == Preview {
			current = withOwners(current, free)
		}
		// An entry that only current lacks stays for now. The next search judges its deletion.
		next, list = last.Find(f.rules, members, withOwners(slices.Concat(entries, current), waiting))
	}
	out.List = list

	if mode != Preview && (!f.saved || !next.Equal(last)) {
		if err := f.store.Save(record.Found, next); err != nil {
			out.Err = err
			return out
		}
		f.saved = true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.table = next
	f.idle = map[string]bool{}
	for _, finding := range list {
		if finding.Kind == route.Idle {
			f.idle[finding.Route] = true
		}
	}
	return out
}

// idleRoutes returns the routes whose owners have a backend, but no instance. Unlike the findings, they
// stay while the table cannot change. Do not modify the result.
func (f *Finder) idleRoutes() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.idle
}

// freeRoutes returns the owners of the routes without an entry: those whose entries are due, and those
// that wait after a deletion.
func (f *Finder) freeRoutes(ctx context.Context, list []route.Finding) (due, waiting map[string]string, err error) {
	free := slices.DeleteFunc(slices.Clone(list), func(finding route.Finding) bool { return finding.Kind != route.Free })
	var deleted map[string]time.Time
	if len(free) > 0 {
		if deleted, err = source.ReadDeletions(ctx, f.agent); err != nil {
			return nil, nil, err
		}
	}

	now := time.Now()
	f.waiting = f.waiting.Next(free, deleted, func(deletion time.Time) time.Time {
		if f.once {
			return deletion // a single search cannot watch a claim, and would never write its entry
		}
		return now
	})
	due, waiting = f.waiting.Split(now, free)
	return due, waiting, nil
}

// withOwners returns the entries as they would be after CreateOwners.
func withOwners(entries []api.Entry, owners map[string]string) (all []api.Entry) {
	for name, service := range owners {
		all = append(all, api.Entry{Key: route.Prefix + name, Value: []byte(service)})
	}
	return append(all, entries...) // an existing entry wins
}

// report publishes the result of a search, and logs the problems that are new.
func (f *Finder) report(findings Findings) {
	f.mu.Lock()
	earlier := f.findings
	f.findings = findings
	table := f.table
	f.mu.Unlock()

	known := map[string]bool{}
	for _, p := range earlier.problems(table) {
		known[p.Text] = true
	}
	for _, p := range findings.problems(table) {
		if !known[p.Text] && p.Code != codeRouteWaits { // the loop logs a distrust
			f.log.Warn(p.Text, "remedy", p.Remedy)
		}
	}
}

// distrustOfTable returns why a view must not change the services and routes, as a clause, and when
// that ends without an event. Unlike servers, routes also stay while the agent is isolated: probes do
// not show whether its entries are current.
func (l *Loop) distrustOfTable(view client.View, settle time.Duration) (why string, until time.Time) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if why, until = source.Trust(view, l.failures.Update(view, now), settle, now); why != "" {
		return why, until
	}
	return cmp.Or(source.Isolation(view), l.decider.Forgotten(view.Members)), time.Time{}
}
