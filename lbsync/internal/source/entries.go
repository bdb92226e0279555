package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// Entries follows entries of the agent's key-value store.
type Entries struct {
	prefixes []string
	reads    []adapter.Read

	mu          sync.Mutex
	lists       map[string][]api.Entry // by prefix; a list is missing until the agent has sent it
	err         error                  // of the last attempt to connect
	connected   map[string]bool        // by prefix: its list is from the present connection
	connections int
	now         EntryList
	changed     chan struct{} // closed at the next change
}

// EntryList is what Entries knows at one moment.
type EntryList struct {
	Entries []api.Entry // sorted by key
	Unknown string      // why they are not known yet, as a clause; empty if they are
	Failed  bool        // Unknown is an error, and not only the wait for the first list
	// Connection differs between two lists if the agent may have restarted.
	Connection int
}

// NewEntries returns Entries for the keys that begin with one of the prefixes. They stay unknown
// unless the token allows all reads, because a template would use its default for a hidden key.
func NewEntries(prefixes []string, reads ...adapter.Read) *Entries {
	e := &Entries{
		reads:     reads,
		lists:     map[string][]api.Entry{},
		connected: map[string]bool{},
		changed:   make(chan struct{}),
	}

	// Leave out each prefix that a shorter one covers. In sorted order, that is the last one kept.
	for _, p := range slices.Sorted(slices.Values(prefixes)) {
		if n := len(e.prefixes); n == 0 || !strings.HasPrefix(p, e.prefixes[n-1]) {
			e.prefixes = append(e.prefixes, p)
		}
	}
	e.update()
	return e
}

// Run follows the entries until ctx ends.
func (e *Entries) Run(ctx context.Context, cfg config.Source) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, prefix := range e.prefixes {
		wg.Go(func() { e.follow(ctx, cfg, prefix) })
	}
}

// follow follows the entries with a prefix until ctx ends, and starts again after each error. Each
// attempt pins one token and checks its access once, because the scope of a token never changes.
func (e *Entries) follow(ctx context.Context, cfg config.Source, prefix string) {
	pause := client.DefaultMinBackoff
	for ctx.Err() == nil {
		agent := clientConfig(cfg).Pinned()
		err := e.checkAccess(ctx, agent)
		if err == nil {
			err = client.FollowEntries(ctx, agent, prefix, func(list []api.Entry) {
				pause = client.DefaultMinBackoff
				e.Set(prefix, list)
			}, e.Fail)
		}
		e.Fail(err)

		// No error is final: the token may be replaced, or the agent by one that has entries.
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, client.DefaultMaxBackoff)
	}
}

// checkAccess returns an error unless the token may read all keys that the templates use.
func (e *Entries) checkAccess(ctx context.Context, agent client.Config) error {
	if len(e.reads) == 0 {
		return nil
	}

	c, err := client.Dial(ctx, agent)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	for _, r := range e.reads {
		if err := c.CheckEntries(ctx, r.Key, r.Prefix); err != nil {
			return err
		}
	}
	return nil
}

// Set replaces the entries that begin with the prefix.
func (e *Entries) Set(prefix string, list []api.Entry) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.connected[prefix] {
		e.connections++
	}
	e.lists[prefix] = list
	e.connected[prefix] = true
	e.update()
}

// Fail notes the end of a connection.
func (e *Entries) Fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = err
	clear(e.connected)
	e.update()
}

// update rebuilds the combined list, and wakes the readers. The caller holds mu.
func (e *Entries) update() {
	e.now = EntryList{Connection: e.connections}
	for _, prefix := range e.prefixes {
		list, ok := e.lists[prefix]
		switch {
		case ok:
			e.now.Entries = append(e.now.Entries, list...)
		case e.err != nil:
			e.now.Failed = true
			e.now.Unknown = fmt.Sprintf("cannot read the entries %s* of the agent: %v", prefix, e.err)
		default:
			e.now.Unknown = fmt.Sprintf("the agent has not sent its entries %s* yet", prefix)
		}
	}
	close(e.changed)
	e.changed = make(chan struct{})
}

// Watch returns the newest entries, and a channel that is closed at the next change. After the
// connection is lost, they are the last known ones.
func (e *Entries) Watch() (EntryList, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.now, e.changed
}
