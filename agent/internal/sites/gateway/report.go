package gateway

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

const (
	// detailPause is the minimum time between two entries that differ only in details.
	detailPause = 2 * time.Second
	maxProblem  = 300 // bytes
)

// report is the entry of a link.
type report struct {
	next    record.Link
	sample  []uint32
	sent    record.Link
	value   []byte // of sent
	sentAt  time.Time
	renewed time.Time
}

// restore keeps what the last run knew about the site. e may be nil.
func (r *report) restore(e *kv.Entry) {
	if e == nil || e.Deleted {
		return
	}
	if old, err := record.ParseLink(e.Value); err == nil {
		r.next = record.Link{Confirmed: old.Confirmed, RoundTrip: old.RoundTrip, Store: old.Store, Screen: old.Screen}
		r.sample = old.Sample
		r.next.Exports = old.Exports
	}
}

func (l *link) exportsChanged() bool {
	return !slices.Equal(l.report.next.Exports, l.report.sent.Exports)
}

// publish writes the entry if it has changed, was replaced, or needs a renewal.
func (l *link) publish(now time.Time, site *sites.Site) {
	r, key := &l.report, record.LinkKey(l.name, l.cfg.Self)
	next := &r.next
	next.Source, next.Sample, next.StaleLimit, next.Problems = "", r.sample, l.site.StaleLimit, l.problems(now, site)
	next.Faults, next.Expires = l.faults()
	for _, fault := range next.Faults {
		if !slices.Contains(next.Problems, fault) {
			next.Problems = append(next.Problems, fault)
		}
	}
	if next.Since != 0 && l.current != nil {
		next.Source = l.current.addr
	}
	renew := now.Sub(r.renewed) >= record.Renewal
	l.measure(renew)
	if renew {
		r.renewed = now
		next.CatchUp = record.Writes{}
	}
	stored := l.cfg.Store.Get(key)
	switch age := now.Sub(r.sentAt); {
	case renew, next.Since != r.sent.Since, next.Complete != r.sent.Complete, next.Isolated != r.sent.Isolated, l.exportsChanged():
	case age >= idlePause && (stored == nil || !bytes.Equal(stored.Value, r.value)): // the pause limits a fight with a clone
	case age >= idlePause && !slices.Equal(next.Faults, r.sent.Faults): // an operator waits for the result of a reload
	case age >= detailPause && !reflect.DeepEqual(*next, r.sent):
	default:
		return
	}
	if next.Complete || r.sent.Complete && site.State == api.SiteUp {
		next.Confirmed = l.cfg.Now().UnixMilli()
	}
	r.sent, r.value, r.sentAt = *next, record.Encode(*next), now
	if err := l.cfg.Store.WriteReserved(kv.Write{Key: key, Value: r.value}); err != nil {
		l.cfg.Log.Error("cannot report the state of a site", "site", l.name, "err", err)
	}
	l.cfg.Directory.CatchUp()
}

// measure updates the round trip: a shorter one at once, and a longer one if it has lasted since the last
// renewal. It ignores small changes, which would reorder equally near sites.
func (l *link) measure(renew bool) {
	if l.current == nil || l.current.roundTrip == 0 {
		return
	}
	known := &l.report.next.RoundTrip
	measured := l.current.roundTrip
	if tolerance := max(*known/5, 5*time.Millisecond); *known == 0 || measured < *known-tolerance || renew && measured > *known+tolerance {
		*known = measured
	}
	for i := 0; renew && i < len(l.sources); i++ {
		l.sources[i].roundTrip = 0
	}
}

// resign reports that the gateway has stopped. Otherwise its link would count again if the member
// returned with a release that knows no sites.
func (l *link) resign() {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := l.report.next
	if next.Complete {
		next.Confirmed = l.cfg.Now().UnixMilli()
	}
	next.Since = 0
	next.Complete = false
	next.CatchUp = record.Writes{}
	next.Problems = []string{"it has stopped"}
	next.Faults = nil
	next.Expires = 0
	_ = l.cfg.Store.WriteReserved(kv.Write{Key: record.LinkKey(l.name, l.cfg.Self), Value: record.Encode(next)}) // the lease ends, too
}

// problems returns those of the whole link first, and then those of its addresses.
func (l *link) problems(now time.Time, site *sites.Site) (problems []string) {
	add := func(format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		problems = append(problems, text[:min(len(text), maxProblem)])
	}
	switch {
	case l.writer.full:
		add("%v; deleted instances count for kv_tombstone_ttl", tooLarge(l.writer.limit))
	case l.failure != nil && l.writing:
		add("cannot write the copy: %v", l.failure)
	case l.behind:
		add("the copy is behind, because the site has more changes than max_rate allows (%d a second)", l.site.MaxRate)
	}
	for _, s := range l.sources {
		switch {
		case s.replica == nil && s.problem == "": // the first attempt
		case s.replica == nil:
			add("%s: %s", s.addr, s.problem)
		case s.refusal != "" && s.refusal != otherCluster:
			add("%s: %s", s.addr, s.refusal)
		case s.refusal != "":
			add("%s: two sites have the name %s: %s", s.addr, l.name, s.refusal)
		case !s.confidence.Synced:
			add("%s: the agent has not joined its cluster yet", s.addr)
		case s.confidence.Isolated:
			add("%s: the agent appears isolated in its site", s.addr)
		case now.Sub(s.confirmed) >= lostTime:
			add("%s: %v", s.addr, errSilent)
		case s.scope == record.Scope(nil):
			add("%s: the token allows no service; create one with -service", s.addr)
		case site.Scope != "" && s.scope != site.Scope && (s != l.current || !l.writing):
			add("%s: the token allows other services than that of gateway %s, so answers change if it takes over", s.addr, site.Writer)
		case s == l.current && s.replica.problem() != "":
			add("%s: %s", s.addr, s.replica.problem())
		}
	}
	return problems
}
