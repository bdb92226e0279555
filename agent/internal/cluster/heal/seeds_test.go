package heal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// contacts returns the seconds at which one of n members contacts a seed.
func contacts(state SeedState, n int, ready bool, length time.Duration, seed uint64) (seconds []int) {
	s := Seed{Retry: 30 * time.Second, Refresh: 2 * time.Minute, Rand: rand.New(rand.NewPCG(seed, 1))}
	for now := start; !now.IsZero() && now.Sub(start) < length; {
		contact, next := s.Turn(now, state, n, ready)
		if contact {
			seconds = append(seconds, int(now.Sub(start).Seconds()))
		}
		now = next
	}
	return seconds
}

func TestSeedTimes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		state  SeedState
		n      int
		ready  bool
		length time.Duration
		want   string
	}{
		{SeedLost, seedShare, true, 20 * time.Second, "[1 3 7 12 17]"},
		{SeedLost, seedShare, true, 400 * time.Second, " 292 297 302 332 362 392]"},
		{SeedLost, 1000, false, 400 * time.Second, " 387 392 397]"},
		{SeedListed, 1, true, 5 * time.Minute, "[120 240]"},
		{SeedPresent, 1, false, time.Hour, "[]"},
	} {
		if got := fmt.Sprint(contacts(tt.state, tt.n, tt.ready, tt.length, 1)); !strings.HasSuffix(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

// The attempts of all members together do not grow with their number.
func TestSeedIsShared(t *testing.T) {
	t.Parallel()
	for _, n := range []int{20, 500} {
		for state, want := range map[SeedState]float64{SeedLost: seedShare * 171, SeedListed: 29} {
			got := 0.0
			for member := range n {
				got += float64(len(contacts(state, n, true, time.Hour, uint64(member))))
			}
			if math.Abs(got-want) > 4*math.Sqrt(want) {
				t.Errorf("%d members, state %d: %v attempts in an hour, want about %v", n, state, got, want)
			}
		}
	}
}
