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

// report is the entry in which this gateway shows all members the state of its link. Each write
// goes to the whole cluster, so it keeps the last one to decide when another is needed.
type report struct {
	next    record.Link // being prepared
	sample  []uint32    // for next.Sample
	sent    record.Link // last written
	value   []byte      // sent, encoded
	sentAt  time.Time
	renewed time.Time // when the lease was last renewed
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

// publish tells the other agents the state of this link. It fills in the rest of the next report,
// and writes it to the store if it differs from the report that was sent last, if the entry was
// overwritten, or if the entry's lease needs a renewal. The caller holds mu.
func (l *link) publish(now time.Time, site *sites.Site) {
	r := &l.report
	next := &r.next
	next.Sample = r.sample
	next.StaleLimit = l.site.StaleLimit
	next.Problems = l.problems(now, site)
	next.Faults, next.Expires = l.faults()
	for _, fault := range next.Faults {
		if !slices.Contains(next.Problems, fault) {
			next.Problems = append(next.Problems, fault)
		}
	}
	next.Source = ""
	if next.Since != 0 && l.current != nil { // connected
		next.Source = l.current.addr
	}

	renew := now.Sub(r.renewed) >= record.Renewal
	l.updateRoundTrip(renew)
	if renew {
		r.renewed = now
		next.CatchUp = record.Writes{}
	}

	key := record.LinkKey(l.name, l.cfg.Self)
	stored := l.cfg.Store.Get(key)
	if !renew && !l.reportIsDue(now, stored) {
		return
	}

	// The copy is confirmed if it is current, or has been until this report.
	currentUntilNow := r.sent.Complete && site.State == api.SiteUp
	if next.Complete || currentUntilNow {
		next.Confirmed = l.cfg.Now().UnixMilli()
	}

	r.sent = *next
	r.value = record.Encode(*next)
	r.sentAt = now
	if err := l.cfg.Store.WriteReserved(kv.Write{Key: key, Value: r.value}); err != nil {
		l.cfg.Log.Error("cannot report the state of a site", "site", l.name, "err", err)
	}
	l.cfg.Directory.CatchUp()
}

// reportIsDue reports whether a change must be written at this time. The less important it is, the
// longer it waits after the last write. stored is the entry in the store, or nil.
func (l *link) reportIsDue(now time.Time, stored *kv.Entry) bool {
	r := &l.report
	stateChanged := r.next.Since != r.sent.Since ||
		r.next.Complete != r.sent.Complete ||
		r.next.Isolated != r.sent.Isolated
	if stateChanged || l.exportsChanged() {
		return true
	}

	age := now.Sub(r.sentAt)
	if age >= idlePause {
		// Another agent has replaced the entry. The pause limits a fight with a clone of this one.
		if stored == nil || !bytes.Equal(stored.Value, r.value) {
			return true
		}
		// An operator waits for the result of a reload.
		if !slices.Equal(r.next.Faults, r.sent.Faults) {
			return true
		}
	}

	return age >= detailPause && !reflect.DeepEqual(r.next, r.sent)
}

// updateRoundTrip updates the round trip: a shorter one at once, and a longer one if it has lasted
// since the last renewal. It ignores small changes, which would reorder equally near sites.
func (l *link) updateRoundTrip(renew bool) {
	if l.current == nil || l.current.roundTrip == 0 {
		return
	}

	known := l.report.next.RoundTrip
	measured := l.current.roundTrip
	tolerance := max(known/5, 5*time.Millisecond)
	shorter := measured < known-tolerance
	staysLonger := renew && measured > known+tolerance
	if known == 0 || shorter || staysLonger {
		l.report.next.RoundTrip = measured
	}

	// Each source keeps its shortest round trip since the last renewal.
	if renew {
		for _, s := range l.sources {
			s.roundTrip = 0
		}
	}
}

// resign reports that the gateway has stopped. Otherwise its link would count again if the member
// returned without the site in its settings.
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

	// If this write fails, the link still ends with its lease.
	_ = l.cfg.Store.WriteReserved(kv.Write{Key: record.LinkKey(l.name, l.cfg.Self), Value: record.Encode(next)})
}

// problems returns the texts for 'gossip sites': the most important problem of the whole link, and
// then that of each address.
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
		connected := s.replica != nil
		providesCopy := s == l.current && l.writing
		differsFromWriter := site.Scope != "" && s.scope != site.Scope

		switch {
		case !connected && s.problem == "":
			// The first attempt to connect is still running.
		case !connected:
			add("%s: %s", s.addr, s.problem)
		case s.refusal == otherCluster:
			add("%s: two sites have the name %s: %s", s.addr, l.name, s.refusal)
		case s.refusal != "":
			add("%s: %s", s.addr, s.refusal)
		case !s.confidence.Synced:
			add("%s: the agent has not joined its cluster yet", s.addr)
		case s.confidence.Isolated:
			add("%s: the agent appears isolated in its site", s.addr)
		case now.Sub(s.confirmed) >= lostTime:
			add("%s: %v", s.addr, errSilent)
		case s.scope == record.Scope(nil):
			add("%s: the token allows no service; create one with -service", s.addr)
		case differsFromWriter && !providesCopy:
			add("%s: the token allows other services than that of gateway %s, so answers change if it takes over",
				s.addr, site.Writer)
		case s == l.current && s.replica.problem() != "":
			add("%s: %s", s.addr, s.replica.problem())
		}
	}
	return problems
}
