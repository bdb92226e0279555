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
