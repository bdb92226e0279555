package peer_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
)

func TestCall(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		kind         uint8
		noUDP, noTCP bool
		size         int
		stream       bool
		err          error
	}{
		{name: "short", kind: kindEcho, size: 8},
		{name: "longer than guessed", kind: kindLong, size: 900},
		{name: "longer than a packet", kind: kindHuge, size: 2000, stream: true},
		{name: "no UDP", kind: kindEcho, noUDP: true, size: 8, stream: true},
		{name: "unknown without UDP", kind: kindNone, noUDP: true, stream: true, err: peer.ErrUnknownKind},
		{name: "dead", kind: kindEcho, noUDP: true, noTCP: true, stream: true, err: peer.ErrNoAnswer},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, _, n, end := pair()
			defer end()
			n.lose = func(_ string, _ []byte, stream bool) bool { return stream && tt.noTCP || !stream && tt.noUDP }
			for i := range 2 {
				began := time.Now()
				r, err := a.Call(t.Context(), "b", tt.kind, nil, peer.Options{Length: 100})
				stream := slices.ContainsFunc(n.all(), func(s sent) bool { return s.stream })
				if !errors.Is(err, tt.err) || len(r.Body) != tt.size || stream != tt.stream {
					t.Errorf("%s: %d bytes, by TCP: %t, %v", tt.name, len(r.Body), stream, err)
				}
				if i > 0 && err == nil && time.Since(began) > 0 {
					t.Errorf("%s: the second call waited for UDP", tt.name)
				}
			}
		})
	}
}

// A member drops requests above its rate, and a dropped request by TCP costs seconds. So calls wait
// for their turn, also if one takes several requests. They leave room for the detection of crashes.
func TestSeriesOfCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, _, end := pair()
		defer end()

		var callers sync.WaitGroup
		for _, kind := range []uint8{kindEcho, kindLong, kindHuge} {
			callers.Go(func() {
				for i := range 500 {
					began := time.Now()
					_, err := a.Call(t.Context(), "b", kind, nil, peer.Options{})
					if took := time.Since(began); err != nil || took > 100*time.Millisecond {
						t.Errorf("call %d of kind %d took %v: %v", i, kind, took, err)
						return
					}
				}
			})
		}
		for range 50 {
			time.Sleep(100 * time.Millisecond) // virtual
			began := time.Now()
			_, err := a.Ask(t.Context(), "b", kindEcho, nil, peer.Options{Tries: 1})
			if took := time.Since(began); err != nil || took > 0 {
				t.Errorf("a request beside the calls took %v: %v", took, err)
				break
			}
		}
		callers.Wait()
	})
}
