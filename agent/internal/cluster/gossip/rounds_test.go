package gossip

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoundsRestAndKeepTheirTimes(t *testing.T) {
	t.Parallel()
	start := []int64{200, 400, 600, 800, 1000, 1260, 1890}
	idle, woken := []int64{2520, 3150}, []int64{2200, 2400, 2600, 2800, 3150}
	for name, tt := range map[string]struct {
		packet []byte // arrives after 2,150 ms
		queued bool   // from then on
		want   []int64
	}{
		"a probe":             {[]byte{pingMessage}, false, idle},
		"an answer":           {[]byte{crcMessage, 1, 2, 3, 4, ackMessage}, false, idle},
		"a suspicion":         {[]byte{crcMessage, 0, 0, 0, 0, suspectMessage}, false, woken},
		"a probe with gossip": {[]byte{compoundMessage}, false, woken},
		"a long queue":        {[]byte{aliveMessage}, true, []int64{2200, 2400, 2600, 2800, 3000, 3200}},
		"an unreported one":   {nil, true, []int64{2520, 2600, 2800, 3000, 3200}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []int64
			var queued atomic.Bool
			began, stop := time.Now(), make(chan struct{})
			r := &roundTimer{
				interval: func() time.Duration { return 200 * time.Millisecond }, probeInterval: 630 * time.Millisecond,
				round:  func() { got = append(got, time.Since(began).Milliseconds()) },
				queued: queued.Load, rests: func(bool) {}, woken: make(chan struct{}, 1),
			}
			time.AfterFunc(2150*time.Millisecond, func() {
				queued.Store(tt.queued)
				r.received(tt.packet)
			})
			time.AfterFunc(3300*time.Millisecond, func() { close(stop) })
			r.restart()
			r.run(stop)
			if want := slices.Concat(start, tt.want); !slices.Equal(got, want) {
				t.Errorf("%s: rounds at %v ms, want %v", name, got, want)
			}
		})
	}
}

func TestRestIsNoPause(t *testing.T) {
	t.Parallel()
	for gap, want := range map[time.Duration]int{630 * time.Millisecond: 1, 900 * time.Millisecond: 3, time.Minute: 5} {
		synctest.Test(t, func(t *testing.T) {
			lan, _ := profile("lan")
			s := starvation{ml: lan.ml, peers: &peerList{list: named("other")}, slowed: func(int) {}, paused: func(time.Duration) {}, last: time.Now()}
			s.rest(true)
			time.Sleep(gap)
			s.rest(false)
			s.tick()
			if got := s.meter.Slowdown(time.Now()); got != want {
				t.Errorf("after %v: slowdown %d, want %d", gap, got, want)
			}
		})
	}
}
