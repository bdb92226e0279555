package gossip

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestLazyQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l lazyQueue
		expect := func(limit int, want string) {
			t.Helper()
			if got := bytes.Join(l.fill([][]byte{[]byte("other")}, 3, limit), []byte(" ")); string(got) != want {
				t.Errorf("a packet of %d bytes has %q, want %q", limit, got, want)
			}
		}
		l.add([]byte("event"), time.Second)
		expect(100, "other")
		time.Sleep(time.Second)
		expect(15, "other")
		if l.add(make([]byte, lazyMaxBytes), 0) {
			t.Error("the queue exceeds its limit")
		}
		for range lazyRepeats {
			expect(16, "other event")
		}
		expect(100, "other")
		if !l.add(make([]byte, lazyMaxBytes), 0) {
			t.Error("the empty queue has no room")
		}
	})
}
