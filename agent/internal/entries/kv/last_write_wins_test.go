package kv

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestMergeOrder: agents that receive the same entries in any order, some of them several times, have the same store.
func TestMergeOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		writers := []*Store{newStore("a"), newStore("b"), newStore("c")}
		var all []*Entry
		newest := map[string]*Entry{}
		for range 60 {
			w := writers[r.IntN(len(writers))]
			if r.IntN(3) == 0 && len(all) > 0 {
				w.Merge(start, all[r.IntN(len(all))])
			}
			write := Write{Key: fmt.Sprint("k", r.IntN(5)), Value: fmt.Append(nil, r.IntN(100)), Delete: r.IntN(4) == 0}
			entries, err := w.Write(start.Add(time.Duration(r.IntN(50))*time.Millisecond), write)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				all = append(all, e)
				if e.newer(newest[e.Key]) {
					newest[e.Key] = e
				}
			}
		}
		want := newStore("want")
		want.Merge(start, all...)
		for range 3 {
			s := newStore("s")
			order := slices.Concat(all, all[:len(all)/2])
			r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, e := range order {
				raw := e.AppendMessage(nil, "x", 1000)
				got, _, err := DecodeMessage(raw)
				if err != nil || got.sum != e.sum {
					t.Fatalf("decoded %+v as %+v, %v", e, got, err)
				}
				s.Merge(start, got)
			}
			if s.Digest() != want.Digest() || content(s) != content(want) {
				t.Fatalf("seed %d: got %q, want %q", seed, content(s), content(want))
			}
		}
		for key, e := range newest {
			if got := want.Get(key); got.sum != e.sum {
				t.Errorf("seed %d: %s is %s, want %s", seed, key, got.Value, e.Value)
			}
		}
	}
}

func TestLostWrites(t *testing.T) {
	t.Parallel()
	a, b := newStore("a"), newStore("b")
	first := put(t, a, start, "x", "1")
	b.Merge(start, first)
	fromA, fromB := put(t, a, start.Add(time.Second), "x", "from a"), put(t, b, start.Add(2*time.Second), "x", "from b")
	if m := a.Merge(start, fromB); len(m.Lost) != 1 || string(m.Lost[0].Value) != "from a" {
		t.Errorf("newer value of another agent: lost %v, want the value from a", m.Lost)
	}
	if m := b.Merge(start, fromA, fromA); len(m.Lost) != 1 || string(m.Lost[0].Value) != "from a" {
		t.Errorf("older value of another agent: lost %v, want the value from a once", m.Lost)
	}
	if m := a.Merge(start, put(t, b, start, "x", "known")); len(m.Lost) != 0 {
		t.Errorf("a value that was known to the writer counts as lost: %v", m.Lost)
	}
	var values []string
	for _, e := range b.History("x") {
		values = append(values, string(e.Value))
	}
	if got, want := strings.Join(values, ", "), "known, from b, from a, 1"; got != want {
		t.Errorf("history: got %s, want %s", got, want)
	}
}

// TestSameTime: two agents that write a key in the same millisecond produce two versions, so that clients notice the change.
func TestSameTime(t *testing.T) {
	t.Parallel()
	a, b := newStore("web-1"), newStore("web-2")
	put(t, a, start, "x", "1")
	put(t, b, start, "x", "2")
	before := [2]Version{a.Index(new(Index), "", true), b.Index(new(Index), "", true)}
	compare(t, start, a, b)
	compare(t, start, b, a)
	after := max(before[0], before[1])
	if before[0] == before[1] || a.Index(new(Index), "", true) != after || b.Index(new(Index), "", true) != after {
		t.Errorf("index: got %d before, %d and %d afterwards; want two, and then the newer one", before, a.Index(new(Index), "", true), b.Index(new(Index), "", true))
	}
}

// TestClocks: a read followed by a write is never lost, however wrong the clocks of the hosts are.
func TestClocks(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{-50 * 365 * 24 * time.Hour, -time.Hour, 0, time.Hour, 100 * 365 * 24 * time.Hour} {
		a, b := newStore("a"), newStore("b")
		for i := range 3 {
			b.Merge(start, put(t, a, start.Add(off), "x", fmt.Sprint("a", i)))
			a.Merge(start, put(t, b, start, "x", fmt.Sprint("b", i)))
			if want := fmt.Sprintf("x=b%d ", i); content(a) != want || content(b) != want {
				t.Errorf("clock off by %v: got %q and %q, want %q", off, content(a), content(b), want)
			}
		}
	}
}

// TestFuture: a member with an extreme clock cannot use up the versions, unless the clock of this host is the wrong one.
func TestFuture(t *testing.T) {
	t.Parallel()
	evil := &Entry{Key: "x", Version: maxVersion, Writer: "evil"}
	s := newStore("a")
	if m := s.Merge(start, evil.seal()); len(m.Future) != 1 || len(m.New) > 0 {
		t.Errorf("got %+v, want the entry in Future", m)
	}
	other := newStore("evil")
	other.Load((&Entry{Key: "large", Value: make([]byte, inlineSize+1), Version: maxVersion, Writer: "evil"}).seal())
	questions := 0
	c, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
		questions++
		return ask(start, other)(question)
	})
	if err != nil || len(c.Future) != 1 || questions != 3 {
		t.Errorf("got %+v, %v after %d questions, want the entry in Future and no question for its value", c, err, questions)
	}
	put(t, s, start, "x", "1")
	wrong := time.Unix(0, 0)
	if m := s.Merge(wrong, put(t, newStore("b"), start.Add(time.Hour), "x", "2")); len(m.New) != 1 {
		t.Errorf("on a host without a clock: got %+v, want the entry", m)
	}
}

func TestMergeDecidesBetweenTwoWrites(t *testing.T) {
	t.Parallel()
	// The value of each entry is its writer.
	value := func(writer string, version, previous Version) Entry {
		return Entry{Value: []byte(writer), Writer: writer, Version: version, Previous: previous}
	}
	tombstone := func(writer string, version, previous Version) Entry {
		return Entry{Deleted: true, Writer: writer, Version: version, Previous: previous}
	}
	for name, tt := range map[string]struct {
		key               string
		present, received Entry
		want              Entry
		lost              string
	}{
		"the same entry":        {"k", value("a", 20, 10), value("a", 20, 10), value("a", 20, 10), ""},
		"its successor":         {"k", value("b", 20, 10), value("a", 30, 20), value("a", 30, 20), ""},
		"its predecessor":       {"k", value("a", 30, 20), value("b", 20, 10), value("a", 30, 20), ""},
		"concurrent and newer":  {"k", value("b", 20, 10), value("a", 30, 10), value("a", 30, 10), "b"},
		"concurrent and older":  {"k", value("a", 30, 10), value("b", 20, 10), value("a", 30, 10), "b"},
		"a newer deletion":      {"k", value("b", 20, 10), tombstone("a", 30, 10), tombstone("a", 30, 10), "b"},
		"an older deletion":     {"k", value("a", 30, 10), tombstone("b", 20, 10), value("a", 30, 10), ""},
		"newer than a deletion": {"k", tombstone("b", 20, 10), value("a", 30, 10), value("a", 30, 10), ""},
		"a greater writer":      {"k", value("a", 20, 10), value("b", 20, 10), value("b", 21, 20), "a"},
		"a lesser writer":       {"k", value("b", 20, 10), value("a", 20, 10), value("b", 20, 10), "a"},

		// Entries of agents have no history, and the version above theirs is for their burial.
		"reserved and newer":       {"_k", value("b", 20, 10), value("a", 30, 10), value("a", 30, 10), ""},
		"reserved and older":       {"_k", value("a", 30, 10), value("b", 20, 10), value("a", 30, 10), ""},
		"reserved, greater writer": {"_k", value("a", 20, 10), value("b", 20, 10), value("b", 20, 10), ""},
	} {
		tt.present.Key, tt.received.Key, tt.want.Key = tt.key, tt.key, tt.key
		s := newStore("s")
		s.Load(&tt.present)

		m := s.Merge(start, &tt.received)
		if got := s.Get(tt.key); !reflect.DeepEqual(got, tt.want.seal()) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
		changed := tt.want.Writer != tt.present.Writer
		if valuesOf(m.Lost) != tt.lost || len(m.Lost) != len(tt.lost) || (len(m.New) == 1) != changed {
			t.Errorf("%s: lost %q, new %q", name, keysOf(m.Lost), keysOf(m.New))
		}
	}
}

// The name of the writer decides before the hash does. Two entries of one writer can have the same
// version after that writer has lost its file.
func TestOrderOfEqualVersions(t *testing.T) {
	t.Parallel()
	entry := func(writer string, value int) *Entry {
		return (&Entry{Key: "k", Version: 20, Writer: writer, Value: fmt.Append(nil, value)}).seal()
	}
	for i := range 20 {
		if a, b := entry("a", i), entry("b", i); !b.newer(a) || a.newer(b) || a.newer(a) {
			t.Errorf("value %d: the greater name must win", i)
		}
		if x, y := entry("a", i), entry("a", i+1); x.newer(y) != (x.sum > y.sum) {
			t.Errorf("value %d: the greater hash must win", i)
		}
	}
}

func TestVersionsAreAcceptedUpToAYearAhead(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		clock, written time.Time
		accepted       bool
	}{
		"a year ahead":             {start, start.Add(365 * day), true},
		"more":                     {start, start.Add(365*day + time.Millisecond), false},
		"a clock just before 2025": {epoch.Add(-day), start, true},
		"a clock near the end":     {lastClock.Time().Add(-day), start, true},
	} {
		m := newStore("a").Merge(tt.clock, valueAt(tt.written, "k", ""))
		if (len(m.New) == 1) != tt.accepted || (len(m.Future) == 1) == tt.accepted {
			t.Errorf("%s: got %+v", name, m)
		}
	}
}

// Agents of all versions read the time of a write from its version.
func TestVersionOfATime(t *testing.T) {
	t.Parallel()
	first := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	for at, want := range map[time.Time]Version{
		first.Add(time.Second):  1000 << 12,
		lastClock.Time():        lastClock &^ (1<<12 - 1),
		first.Add(-time.Second): 0,
		first.AddDate(67, 0, 0): 0,
		time.Unix(0, 0):         0,
	} {
		if got := versionAt(at); got != want || got != 0 && !got.Time().Equal(at) {
			t.Errorf("%v: got %d, want %d", at, got, want)
		}
	}
}

// One version stays free for a burial or a reissue. Larger steps would let a busy writer outrun
// the clock.
func TestWritesOfOneMillisecondAdvanceByTwo(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Merge(start, valueAt(start.Add(time.Minute), "of a fast clock", ""))
	entries, err := s.Write(start, Write{Key: "1"}, Write{Key: "2"})
	if err != nil {
		t.Fatal(err)
	}
	s.Merge(start, valueAt(start, "of another agent", ""))
	third := put(t, s, start, "3", "")

	if first := entries[0].Version; entries[1].Version != first+2 || third.Version != first+4 {
		t.Errorf("got the versions %d, %d and %d", first, entries[1].Version, third.Version)
	}
}
