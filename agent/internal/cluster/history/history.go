// Package history keeps recent events for each member, as this agent observed them: joins, leaves,
// failures and returns, failed probes, suspicions and refutations, conflicts of names and
// addresses. People read it with "gossip why"; the agent makes no decision by it. Its sources are
// member events, intents and memberlist's log messages. Its size is bounded.
package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Limits of what is kept.
const (
	PerMember  = 64   // entries per member
	MaxMembers = 4096 // if there are more, those without recent entries are evicted
	maxText    = 160  // bytes of an entry's text
)

// Values of api.WhyEntry.Kind.
const (
	Join        = "join"
	Leave       = "leave"
	Failed      = "failed"
	Update      = "update"
	Reap        = "reap"
	ProbeFailed = "probe-failed" // no answer to a UDP probe of this agent
	TCPOnly     = "tcp-only"     // answers by TCP but not by UDP
	Suspect     = "suspect"      // this agent suspects the member and gossips that

	// DeclaredFailed means that the member did not refute the suspicion in time, or that its host
	// refuses connections.
	DeclaredFailed = "declared-failed"
	// Refuted means that other members suspected this agent, or marked it as failed, and it refuted
	// that.
	Refuted = "refuted"
	// Paused means that this agent did not run for some time, or dropped a failure that resulted
	// from that.
	Paused = "paused"

	Conflict       = "conflict"        // two agents use the same name
	ExchangeFailed = "exchange-failed" // a push/pull with the member failed
	Address        = "address"         // the member has a new address
	JoinIntent     = "join-intent"     // the member announced its join
	LeaveIntent    = "leave-intent"    // the member, or a force-leave, announced its leave
	ForceLeave     = "force-leave"     // this agent received the force-leave
)

// History holds the entries of all members. Safe for concurrent use; no method blocks for long.
type History struct {
	self  string
	began time.Time // since when it records

	mu      sync.Mutex
	members map[string]*member
}

// member is the history of one member.
type member struct {
	entries []api.WhyEntry // without By
	seen    *view.Member   // as of its latest member event; nil before the first
	status  string         // the latest of Join, Leave and Failed
	since   time.Time      // start of status
	flaps   int            // returns after a failure
}

// repeats reports whether events of the kind may recur every second while a fault lasts.
func repeats(kind string) bool {
	switch kind {
	case ProbeFailed, TCPOnly, Suspect, Refuted, Conflict, ExchangeFailed:
		return true
	default:
		return false
	}
}

// New returns an empty History for the agent with the name self.
func New(self string, now time.Time) *History {
	return &History{self: self, began: now, members: map[string]*member{}}
}

// Add adds an entry. An empty name means this agent.
func (h *History) Add(now time.Time, name, kind, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.member(cmp.Or(name, h.self)).add(api.WhyEntry{Time: now, Kind: kind, Text: text})
}

// Intent adds an intent once: it arrives from several members. Intents about unknown members are
// ignored, since any member can invent them.
func (h *History) Intent(now time.Time, name, kind string, ltime lamport.Time, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.members[name]
	if m == nil {
		return
	}

	known := func(e api.WhyEntry) bool { return e.Kind == kind && e.LTime == uint64(ltime) }
	if !slices.ContainsFunc(m.entries, known) {
		m.add(api.WhyEntry{Time: now, Kind: kind, LTime: uint64(ltime), Text: text})
	}
}

// Event adds a member event.
func (h *History) Event(now time.Time, e *event.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, v := range e.Members {
		h.member(v.Name).addMemberEvent(now, e.Kind, v)
	}
}

// member returns the record of a name, and creates it if needed. The caller holds mu.
func (h *History) member(name string) *member {
	m := h.members[name]
	if m == nil {
		if len(h.members) >= MaxMembers {
			h.evictOldest()
		}
		m = &member{}
		h.members[name] = m
	}
	return m
}

// evictOldest removes a sixteenth of the members at once, because finding them takes a pass over
// all.
func (h *History) evictOldest() {
	names := make([]string, 0, len(h.members))
	last := make(map[string]time.Time, len(h.members))
	for name, m := range h.members {
		if name != h.self {
			names = append(names, name)
			last[name] = m.last()
		}
	}

	slices.SortFunc(names, func(a, b string) int { return last[a].Compare(last[b]) })
	for _, name := range names[:len(names)/16+1] {
		delete(h.members, name)
	}
}

// last returns the time of the latest entry. Every member has at least one.
func (m *member) last() time.Time {
	var last time.Time
	for _, e := range m.entries {
		if e.Last.After(last) {
			last = e.Last
		}
	}
	return last
}

// maxCycle is how many different events may alternate and still be counted instead of added.
const maxCycle = 4

// add appends an entry. If a recent entry is equal, it raises that entry's count instead, so that a
// lasting fault does not fill the history.
func (m *member) add(e api.WhyEntry) {
	if len(e.Text) > maxText {
		e.Text = strings.ToValidUTF8(e.Text[:maxText], "") + "…"
	}
	e.Count = 1
	e.Last = e.Time

	if earlier := m.findRepeated(e); earlier != nil {
		earlier.Count++
		earlier.Last = e.Time
		return
	}

	if len(m.entries) >= PerMember {
		m.evict()
	}
	m.entries = append(m.entries, e)
}

// findRepeated returns the recent entry that e repeats, or nil. Normally only the newest entry
// counts. But some kinds come in cycles such as A, B, A, B. If e is of such a kind, the search goes
// back past other entries of these kinds, and looks at up to maxCycle entries.
func (m *member) findRepeated(e api.WhyEntry) *api.WhyEntry {
	for i := len(m.entries) - 1; i >= max(0, len(m.entries)-maxCycle); i-- {
		recent := &m.entries[i]
		if recent.Kind == e.Kind && recent.Text == e.Text && recent.LTime == e.LTime {
			return recent
		}
		if !repeats(e.Kind) || !repeats(recent.Kind) {
			break
		}
	}
	return nil
}

// evict removes one entry: the oldest repeating event in the older half, or else the oldest entry.
// So changes of status are kept longer than repeating events, but not forever.
func (m *member) evict() {
	i := slices.IndexFunc(m.entries, func(e api.WhyEntry) bool { return repeats(e.Kind) })
	if i < 0 || i >= PerMember/2 {
		i = 0
	}
	m.entries = slices.Delete(m.entries, i, i+1)
}

// confirmWindow is how long after this agent's own declaration a failure is explained by it.
const confirmWindow = 5 * time.Second

// addMemberEvent adds the entry for a member event, and updates the status and the number of flaps. v is
// the member after the event.
func (m *member) addMemberEvent(now time.Time, kind event.Type, v *view.Member) {
	e := api.WhyEntry{Time: now}
	switch kind {
	case event.TypeMemberJoin:
		e.Kind = Join
		e.Text = m.describeJoin(now, v)
		if m.status == Failed {
			m.flaps++
		}
	case event.TypeMemberLeave:
		e.Kind = Leave
	case event.TypeMemberFailed:
		e.Kind = Failed
		e.Text = "other members declared it failed"
		if m.declaredFailedHere(now) {
			e.Text = "this agent declared it failed"
		}
	case event.TypeMemberUpdate:
		e.Kind = Update
		e.Text = diff(m.seen, v)
	case event.TypeMemberReap:
		e.Kind = Reap
		e.Text = "forgotten by this agent"
	default:
		return
	}

	if e.Kind == Join || e.Kind == Leave || e.Kind == Failed {
		m.status = e.Kind
		m.since = now
	}
	m.seen = v
	m.add(e)
}

// describeJoin returns the text for a join: how long the member was away, its address, and what has
// changed.
func (m *member) describeJoin(now time.Time, v *view.Member) string {
	var parts []string
	if m.status == Failed || m.status == Leave {
		what := "gone"
		if m.status == Failed {
			what = "failed"
		}
		away := now.Sub(m.since).Round(time.Millisecond)
		parts = append(parts, fmt.Sprintf("back after it was %s for %v", what, away))
	}

	// A changed address is part of the diff.
	if m.seen == nil || m.seen.AddrPort() == v.AddrPort() {
		parts = append(parts, v.AddrPort().String())
	}
	if changes := diff(m.seen, v); changes != "" {
		parts = append(parts, changes)
	}
	return strings.Join(parts, "; ")
}

// declaredFailedHere reports whether this agent declared the member failed within confirmWindow.
func (m *member) declaredFailedHere(now time.Time) bool {
	for _, e := range slices.Backward(m.entries) {
		if now.Sub(e.Last) >= confirmWindow {
			break
		}
		if e.Kind == DeclaredFailed {
			return true
		}
	}
	return false
}

// diff describes how the address, the program and the tags of a member have changed from old to v.
// It returns "" if nothing has changed, or if old is nil.
func diff(old, v *view.Member) string {
	if old == nil {
		return ""
	}

	var parts []string
	if old.AddrPort() != v.AddrPort() {
		parts = append(parts, fmt.Sprintf("address %s, was %s", v.AddrPort(), old.AddrPort()))
	}
	if old.RunsGossip() != v.RunsGossip() {
		if v.RunsGossip() {
			parts = append(parts, "runs gossip, ran Serf")
		} else {
			parts = append(parts, "runs Serf, ran gossip")
		}
	}

	// Compare each tag that either record has.
	keys := maps.Clone(v.Tags)
	if keys == nil {
		keys = map[string]string{}
	}
	maps.Copy(keys, old.Tags)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		was, had := old.Tags[key]
		is, has := v.Tags[key]
		switch {
		case !had:
			parts = append(parts, fmt.Sprintf("tag %s=%q", key, is))
		case !has:
			parts = append(parts, fmt.Sprintf("tag %s deleted, was %q", key, was))
		case is != was:
			parts = append(parts, fmt.Sprintf("tag %s=%q, was %q", key, is, was))
		}
	}
	return strings.Join(parts, "; ")
}

// Change is a change of a member's status or tags.
type Change struct {
	Node string `json:"name"`
	api.WhyEntry
}

// Changes returns the newest changes of all members since a time, oldest first, and at most limit.
func (h *History) Changes(since time.Time, limit int) []Change {
	h.mu.Lock()
	defer h.mu.Unlock()

	changes := []Change{}
	for name, m := range h.members {
		for _, e := range m.entries {
			switch e.Kind {
			case Join, Leave, Failed, Update, Reap:
				if e.Last.After(since) {
					changes = append(changes, Change{name, e})
				}
			}
		}
	}

	slices.SortFunc(changes, func(a, b Change) int {
		return cmp.Or(a.Last.Compare(b.Last), strings.Compare(a.Node, b.Node))
	})
	return changes[max(0, len(changes)-limit):]
}

// Record is what an agent knows about a member.
type Record struct {
	Now     time.Time // by the clock of the agent
	Began   time.Time // since when the agent records
	Flaps   int       // how often the member returned after a failure
	Entries []api.WhyEntry
}

// Of returns the record of a member.
func (h *History) Of(now time.Time, name string) Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := Record{Now: now, Began: h.began}
	if m := h.members[name]; m != nil {
		r.Flaps = m.flaps
		r.Entries = slices.Clone(m.entries)
	}
	return r
}
