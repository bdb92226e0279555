package promises

import (
	"fmt"
	"slices"
	"time"
)

// The bounds of docs/reference/failures.md for entries.
const (
	handlerBound = 10 * time.Second       // a handler has run, with the splay and the failures of this test
	clockSlack   = 250 * time.Millisecond // writes that are closer together can win in any order
)

// keys are the entries that scenarios write, without keyPrefix.
var keys = [...]string{"a", "b", "d/x", "d/y"}

const keyPrefix = "app/"

// entry is the answer of an agent about a key. Without a value, the key does not exist.
type entry struct {
	value   string
	version uint64
	failed  bool // the agent reported an error
}

type entries [len(keys)]entry

// write is a put or a deletion. The model does not compute a winner. It knows only which writes
// must lose against which others, and which hosts must have received them.
type write struct {
	key      int
	value    string // unique; "" is a deletion
	writer   int
	cluster  int
	at       time.Time
	saved    bool // the writer has confirmed it without a warning
	replaces []*write
	held     [maxHosts]time.Time // since when each host has it, or a write that wins against it
}

func (w *write) String() string {
	what := "deletion"
	if w.value != "" {
		what = "value " + w.value
	}
	return fmt.Sprintf("%s of %s by %s", what, keys[w.key], hostName(w.writer))
}

// store is what the model knows about the entries of one host.
type store struct {
	limit      int // kv_limit
	shown      entries
	shownSince [len(keys)]time.Time
	handled    [len(keys)]string // the last value that its handler has installed
	unrecorded [len(keys)]bool   // the agent stopped before its disk had room for that run
}

// writeLog has the writes of all clients.
type writeLog struct {
	writes   [len(keys)][]*write
	count    int
	skewed   bool      // a clock is or was wrong
	filled   int       // KiB in other entries, at most
	filledAt time.Time // when they were written
	emptied  time.Time // if not zero: from then on, all agents know that they are deleted
	aged     bool      // kv_tombstone_ttl has passed
}

// crowded reports whether the entries of the cluster may be too large for h.
func (m *model) crowded(h *member) bool {
	return m.filled >= h.limit<<10-64 && (m.emptied.IsZero() || !passed(m.emptied))
}

// tombstonesLost reports whether an agent may have dropped tombstones for their room.
func (m *model) tombstonesLost() bool {
	return m.aged && slices.ContainsFunc(m.members[:], func(h *member) bool { return h.starts > 0 && m.filled >= h.limit<<10-64 })
}

// newWrite must be called before a client sends the write.
func (m *model) newWrite(h *member, key int, deletion bool) *write {
	m.count++
	w := &write{key: key, writer: h.index, cluster: h.cluster, at: time.Now()}
	if !deletion {
		w.value = fmt.Sprintf("%04d", m.count) // equal sizes: a replacement needs no more room
	}
	for _, old := range m.writes[key] {
		if !old.held[h.index].IsZero() || !m.skewed && time.Since(old.at) > clockSlack {
			w.replaces = append(w.replaces, old)
		}
	}
	for _, old := range m.writes[key] {
		if !slices.Contains(w.replaces, old) && replaced(old, w.replaces) != nil {
			w.replaces = append(w.replaces, old)
		}
	}
	m.writes[key] = append(m.writes[key], w)
	return w
}

// cancel removes a write that the agent has refused, or that has changed nothing.
func (m *model) cancel(w *write) {
	m.writes[w.key] = slices.DeleteFunc(m.writes[w.key], func(other *write) bool { return other == w })
}

func (w *write) hold(h *member) {
	if w.held[h.index].IsZero() {
		w.held[h.index] = time.Now()
	}
}

// replaced returns one of the writes that must win against w, or nil.
func replaced(w *write, writes []*write) *write {
	for _, other := range writes {
		if slices.Contains(other.replaces, w) {
			return other
		}
	}
	return nil
}

// release allows h to lose the writes for which lost returns true.
func (m *model) release(h *member, lost func(*write) bool) {
	for _, writes := range m.writes {
		for _, w := range writes {
			if lost(w) {
				w.held[h.index] = time.Time{}
			}
		}
	}
}

// crashed allows h to lose what it has just received from others.
func (m *model) crashed(h *member) {
	m.release(h, func(w *write) bool {
		return !(w.saved && w.writer == h.index) && time.Since(w.held[h.index]) < spreadBound
	})
}

// unsaved applies the end of an agent that could save no entries since a time.
func (m *model) unsaved(h *member, since time.Time) {
	m.release(h, func(w *write) bool { return (!w.saved || w.writer != h.index) && w.held[h.index].After(since) })
	for key, value := range h.handled {
		h.unrecorded[key] = value != ""
	}
	if h.server.busy.After(since) {
		h.forgotten = h.server.installed
	}
}

// reopen applies a start of the agent to its entries.
func (m *model) reopen(h *member, wiped bool) {
	if wiped {
		h.store = store{limit: h.limit}
		m.release(h, func(*write) bool { return true })
	}
	h.shown = entries{}
}

// known returns the writes that o has, and with due also those that it must have fetched.
func (m *model) known(o *member, key int, due bool) (writes []*write) {
	for _, w := range m.writes[key] {
		has := !w.held[o.index].IsZero()
		for h := 0; due && !has && h < maxHosts; h++ {
			has = !w.held[h].IsZero() && w.held[h].Before(o.links[h].horizon) && w.cluster == o.cluster
		}
		if has {
			writes = append(writes, w)
		}
	}
	return writes
}

// missed returns a put that forbids o to answer that a key does not exist, or nil.
func (m *model) missed(o *member, key int) *write {
	known := m.known(o, key, true)
	for _, w := range m.writes[key] {
		if w.value == "" && w.cluster == o.cluster && replaced(w, known) == nil {
			return nil
		}
	}
	for _, w := range slices.Backward(known) {
		if w.value != "" && !m.tombstonesLost() {
			return w
		}
	}
	return nil
}

// mustCopy reports whether o may confirm only writes that another member has.
func (m *model) mustCopy(o *member) bool {
	alive := func(h *member) bool { return m.alive(o, h) == yes }
	return slices.ContainsFunc(m.peers(o), alive) || o.wasReady && m.mustWarn(o)
}

// mustConfirm reports whether no fault explains that a write of o is saved only there.
func (m *model) mustConfirm(o *member) bool {
	peers := m.peers(o)
	besideSerf := len(peers) == 1 && peers[0].runsSerf && passed(m.settled())
	hasNowhereToSave := o.diskFull && !slices.ContainsFunc(peers, func(h *member) bool { return !h.runsSerf })
	return m.filled == 0 && !hasNowhereToSave && (m.healthy() || besideSerf)
}

// mayHave reports whether an agent that answers e can have w, or a write that wins against it.
func (m *model) mayHave(e entry, w *write) bool {
	return e.failed || slices.ContainsFunc(m.writes[w.key], func(shown *write) bool {
		return shown.value == e.value && shown.cluster == w.cluster && !slices.Contains(w.replaces, shown)
	})
}

func (m *model) writeOf(key int, value string) *write {
	if i := slices.IndexFunc(m.writes[key], func(w *write) bool { return w.value == value }); i >= 0 {
		return m.writes[key][i]
	}
	return nil
}

// checkEntries compares the entries of an agent with the model.
func (m *model) checkEntries(o *member, r entryReading) []violation {
	v := verdict{model: m, o: o}
	for key, e := range r.list {
		for reader, other := range map[string]entry{"HTTP": r.http[key], "watch": r.watch[key]} {
			if !e.failed && !other.failed && other != e && (reader == "watch" || other.value != e.value) {
				v.add("entries: "+reader+" differs from RPC", "has %s = %v, but %v by %s", keys[key], e, other, reader)
			}
		}
		if r.ready && (e.failed || r.http[key].failed) && !m.mayBeStale(o) {
			v.add("entries: ready, but no answer", "is ready, but reports an error for %s", keys[key])
		}
		if !e.failed {
			v.checkEntry(key, e, r.trusted)
		}
		differs := o.handled[key] != e.value && !m.mayBeAhead(o, key, e)
		if e == o.shown[key] && !e.failed && differs && passed(latest(o.shownSince[key], o.changed).Add(handlerBound)) {
			v.add("entries: handler ends with another value", "has %s = %q, but its handler %q", keys[key], e.value, o.handled[key])
		}
	}
	return v.found
}

// mayBeAhead reports whether the handler of o has run for a later write than e, which a full disk has
// lost together with the record of that run.
func (m *model) mayBeAhead(o *member, key int, e entry) bool {
	if !o.unrecorded[key] || e.value == "" {
		return o.unrecorded[key]
	}
	shown, handled := m.writeOf(key, e.value), m.writeOf(key, o.handled[key])
	return shown != nil && handled != nil && !handled.at.Before(shown.at)
}

func (v *verdict) checkEntry(key int, e entry, trusted bool) {
	if e.value == "" {
		if w := v.missed(v.o, key); w != nil {
			v.add("entries: lost", "lacks the %v", w)
		}
		return
	}
	w, before := v.writeOf(key, e.value), v.o.shown[key]
	switch {
	case w == nil:
		v.add("entries: never written", "has %s = %q", keys[key], e.value)
	case w.cluster != v.o.cluster:
		v.add("entries: from another cluster", "has the %v", w)
	case before.value != "" && before.value != e.value && e.version <= before.version:
		v.add("entries: changed without a higher version", "had %s = %v, and has %v", keys[key], before, e)
	case v.tombstonesLost():
	default:
		if newer := replaced(w, v.known(v.o, key, trusted)); newer != nil && newer.value == "" {
			v.add("entries: deleted, but present", "has the %v after the %v", w, newer)
		} else if newer != nil {
			v.add("entries: outdated", "has the %v after the %v", w, newer)
		}
	}
}

// accept records a reading. From now on, the agent may not return to anything older.
func (m *model) accept(o *member, r entryReading) {
	for key, e := range r.list {
		if e != o.shown[key] {
			o.shown[key], o.shownSince[key] = e, time.Now()
		}
		if w := m.writeOf(key, e.value); e.value != "" && w != nil {
			w.hold(o)
		}
		if r.ready && !m.crowded(o) {
			for _, w := range m.known(o, key, true) {
				w.hold(o)
			}
		}
	}
}
