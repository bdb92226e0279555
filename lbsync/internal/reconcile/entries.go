package reconcile

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// common is the input of templates that is the same for all targets.
type common struct {
	node    pool.Node // the member on this host, as last seen
	entries []api.Entry
	waits   string // why the entries must not be used yet, as a clause; empty if they may
}

func (c common) equal(o common) bool {
	return c.node.Equal(o.node) && c.waits == o.waits && slices.EqualFunc(c.entries, o.entries, func(a, b api.Entry) bool {
		return a.Key == b.Key && a.Version == b.Version && a.Writer == b.Writer
	})
}

// updateEntries takes the newest entries from the agent. An agent that has just started may not have
// received them from the others. So the first entries wait until the view of the agent is trusted.
// Later, while it is not trusted, no key disappears and no value is replaced by an older one,
// unless the agent reports that as a change. An isolated member does so when it undoes a rollout.
func (l *Loop) updateEntries(distrust string) {
	current, _ := l.entries.Watch()
	switch {
	case current.Unknown != "":
		l.common.waits = current.Unknown
	case distrust == "":
		l.common.entries = current.Entries
		l.common.waits = ""
	case l.common.waits != "": // no trusted entries are in use
		l.common.waits = "the entries of the agent may be incomplete: " + distrust
	default:
		kept := unconfirmed(l.common.entries, l.lastEntries, current)
		l.common.entries = newest(kept, current.Entries)
	}
	l.lastEntries = current
}

// unconfirmed returns the entries that the agent has not had during its present connection.
func unconfirmed(entries []api.Entry, last, now source.EntryList) []api.Entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e api.Entry) bool {
		return last.Connection == now.Connection && versionOf(last.Entries, e.Key) == e.Version
	})
}

// versionOf returns the version of a key in a sorted list, or 0.
func versionOf(entries []api.Entry, key string) uint64 {
	byKey := func(e api.Entry, key string) int { return strings.Compare(e.Key, key) }
	if i, ok := slices.BinarySearchFunc(entries, key, byKey); ok {
		return entries[i].Version
	}
	return 0
}

// confirmEntry answers the question of a rollout whether each target that reads a key has applied
// its new version. If done is false, text says what to wait for. If a target has refused the new
// value, done is true, and text is the error. The caller holds mu.
func (l *Loop) confirmEntry(q api.BalancerQuestion, open *question) (done bool, text string) {
	coversKey := func(prefix string) bool { return strings.HasPrefix(q.Key, prefix) }
	for _, w := range l.workers {
		if !slices.ContainsFunc(w.Traits().Entries, coversKey) {
			continue
		}
		input, _ := l.shared.watch(w)
		if input.waits != "" || versionOf(input.common.entries, q.Key) != q.Version {
			return false, cmp.Or(input.waits, "gossip-lbsync has not received the change")
		}

		// Entries are part of the input that all targets have in common, whose changes are numbered
		// as generations. Remember the first generation that was seen with the new version. The
		// target must apply that generation, or a later one.
		required := cmp.Or(open.gens[commonKey], input.commonGen)
		open.gens[commonKey] = required

		s, refused := w.lastPass()
		applied := l.shared.observedOf(w.ID()).gens[commonKey]
		switch {
		case applied >= required:
			// This target is done.
		case refused.text != "" && refused.gen >= required:
			return true, refused.text
		default:
			text = s.Target + ": " + cmp.Or(s.Waits, s.Error, "it has not applied the change")
		}
	}
	return text == "", text
}

// newest returns the newest version of each entry in two sorted lists.
func newest(a, b []api.Entry) []api.Entry {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b api.Entry) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(b.Version, a.Version))
	})
	return slices.CompactFunc(all, func(a, b api.Entry) bool { return a.Key == b.Key })
}

// Entries returns the entries for templates, and false if they are not known.
func (l *Loop) Entries() ([]api.Entry, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.common.entries, l.common.waits == ""
}

// readEntries gets the entries once. It waits for the agent as long as for a request.
func (l *Loop) readEntries(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.agent.Timeout)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { l.entries.Run(ctx, l.agent) })

	for {
		list, changed := l.entries.Watch()
		if list.Unknown == "" {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
