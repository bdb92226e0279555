package kv

import (
	"testing"
	"time"
)

// An agent whose clock is far ahead keeps a reserved tombstone for as long as the others.
func TestFastClockKeepsReservedTombstone(t *testing.T) {
	t.Parallel()
	owner, away, fast := newStore("owner"), newStore("away"), newStore("fast")
	for _, deleted := range []bool{false, true} {
		compare(t, start, away, owner)
		if _, err := owner.WriteReserved(start, Write{Key: "_key", Delete: deleted}); err != nil {
			t.Fatal(err)
		}
	}
	ahead := start.Add(2 * ttl)
	compare(t, ahead, fast, owner)
	fast.Expire(ahead.Add(ttl - time.Second))
	compare(t, ahead, fast, away)
	if e := fast.Get("_key"); e == nil || !e.Deleted {
		t.Errorf("got %+v, want the tombstone", e)
	}
	if n := fast.Expire(ahead.Add(ttl)); n != 1 {
		t.Errorf("%d tombstones have expired, want 1", n)
	}
}
