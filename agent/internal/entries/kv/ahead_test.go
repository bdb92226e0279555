package kv

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// After one entry of a host that is 300 days ahead, all versions are. The store stays writable until
// long after the clocks have caught up, new agents get all of it, and no deleted key returns.
func TestFastClockDoesNotFillStore(t *testing.T) {
	t.Parallel()
	const limit = 64 << 10
	small := func(writer string) *Store { return New(Config{Writer: writer, Limit: limit, TombstoneTTL: ttl}) }
	a, b, away := small("a"), small("b"), small("away")
	a.Merge(start, put(t, small("fast"), start.Add(300*day), "fast", "x"))
	put(t, a, start, "deleted", "x")
	compare(t, start, away, a)
	remove(t, a, start, "deleted")
	for d := range 340 {
		now, writer, other := start.Add(time.Duration(d)*day), a, b
		if d%2 == 1 {
			writer, other = b, a
		}
		for i := range 20 {
			put(t, writer, now, fmt.Sprint(d, "/", i), "x")
			remove(t, writer, now, fmt.Sprint(d, "/", i))
		}
		others := []*Store{other}
		if d == 200 || d == 305 {
			others = append(others, small("new"), away)
		}
		for _, s := range others {
			if compare(t, now, s, writer); s.Digest() != writer.Digest() {
				t.Fatalf("day %d: %s has %+v, want %+v", d, s.cfg.Writer, s.Stats(), writer.Stats())
			}
		}
	}
	if got := a.Stats(); got.Size > limit || content(away) != "fast=x " {
		t.Errorf("got %+v; the agent that was away has %q", got, content(away))
	}
}

// The room for such tombstones is none for values, also if these replace tombstones.
func TestFastClockGivesValuesNoRoom(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Merge(start, put(t, newStore("fast"), start.Add(300*day), "fast", "x"))
	const keys = 10_000
	for i := range keys {
		put(t, s, start, fmt.Sprint(i), "")
		remove(t, s, start, fmt.Sprint(i))
	}
	var err error
	for i := 0; i < keys && err == nil; i++ {
		w := Write{Key: fmt.Sprint(i)}
		growth, _ := s.Growth(start, w.Key, 0)
		fits, admitted := growth <= s.Free(start), s.Admits(start, w) == nil
		if _, err = s.Write(start, w); fits != (err == nil) || admitted != fits {
			t.Fatalf("key %d: fits: %t, admitted: %t, written: %v", i, fits, admitted, err)
		}
	}
	full, ok := errors.AsType[*FullError](err)
	if got := s.Stats(); !ok || !full.Until.IsZero() || got.Size-got.TombstonesSize > got.Limit {
		t.Errorf("got %v, %+v", err, got)
	}
}

func TestWhenTombstonesDoNotCountAgainstTheLimit(t *testing.T) {
	t.Parallel()
	const far = ttl/10 + time.Second
	for name, tt := range map[string]struct {
		now    time.Time
		newest time.Time
		exempt bool
	}{
		"a tenth of the TTL ahead": {start, start.Add(ttl / 10), false},
		"further ahead":            {start, start.Add(far), true},
		"a host without a clock":   {time.Unix(0, 0), start.Add(far), false},
	} {
		s := newStore("a")
		s.Merge(tt.now, tombstoneAt(tt.newest, "k"))
		if exempt := s.Free(tt.now) == s.cfg.Limit; exempt != tt.exempt {
			t.Errorf("%s: exempt: %t", name, exempt)
		}
	}
}

func TestRoomForTombstonesAheadIsLimited(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	fast := start.Add(300 * day)
	s.Merge(start, valueAt(fast, "_k", ""))
	const tombstones = 32<<20 + 100
	s.used[ofUsers].size, s.used[ofUsers].tombsSize = tombstones, tombstones

	// The room ends when the clock has passed the versions by the TTL.
	for now, counted := range map[time.Time]int{
		start:                       100,
		fast.Add(ttl - time.Second): 100,
		fast.Add(ttl):               tombstones,
	} {
		if got := s.cfg.Limit - s.Free(now); got != counted {
			t.Errorf("at %v, %d bytes count, want %d", now, got, counted)
		}
	}
}

func TestChangeNeedsOnlyItsGrowthWhileVersionsAreAhead(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Merge(start, valueAt(start.Add(300*day), "k", "123"))
	if got, err := s.Growth(start, "k", 5); got != 2 || err != nil {
		t.Errorf("got %d, %v; want 2", got, err)
	}
}
