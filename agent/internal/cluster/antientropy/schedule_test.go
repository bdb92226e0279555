package antientropy

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestSchedule(t *testing.T) {
	t.Parallel()
	const day, serf = 24 * time.Hour, 2880 // Serf's exchanges a day, with 30 members
	for _, tt := range []struct {
		name          string
		members       int
		result        Result
		joined, churn bool
		span          time.Duration
		least, most   int // exchanges
	}{
		{"equal", 30, Equal, false, false, day, 100, 190},
		{"equal, large cluster", 10000, Equal, false, false, 10 * day, 5, 35},
		{"Serf agents", 30, Unsupported, false, false, day, serf - 1, serf + 1},
		{"events that cannot be fetched", 30, EventsDiffer, false, false, day, serf - 1, serf + 1},
		{"constant changes", 30, MembersDiffer, false, true, day, serf - 1, serf + 1},
		{"a permanent difference", 30, MembersDiffer, true, false, day, serf, serf * 5 / 4},
		{"a difference is repaired soon", 10000, MembersDiffer, false, false, 9 * time.Second, 1, 2},
		{"a burst of joins", 10000, MembersDiffer, true, true, 3 * time.Second, burst, burst},
		{"a single join", 10000, Equal, true, false, time.Minute, 0, 0},
		{"a join to Serf agents", 10000, Unsupported, true, true, 10 * time.Second, 4, 7},
	} {
		start := time.Unix(1e9, 0)
		s := NewSchedule(start, Timing{200 * time.Millisecond, 30 * time.Second}, tt.members, rand.New(rand.NewPCG(1, 2)))
		if tt.joined {
			s.Joined()
		}
		exchanges, hash := 0, uint64(1)
		for at := s.Pause(1); at < tt.span; at += s.Pause(1) {
			if tt.churn {
				hash++
			}
			if s.Compared(start.Add(at), tt.result, tt.members, hash) {
				exchanges++
			}
		}
		if exchanges < tt.least || exchanges > tt.most {
			t.Errorf("%s: %d exchanges in %v, want %d to %d", tt.name, exchanges, tt.span, tt.least, tt.most)
		}
	}
}

func TestInterval(t *testing.T) {
	t.Parallel()
	for members, want := range map[int]time.Duration{0: 1, 32: 1, 33: 2, 64: 2, 65: 3, 10000: 10} {
		if got := (Timing{PushPull: 1}).Interval(members); got != want {
			t.Errorf("%d members: %d intervals, want %d", members, got, want)
		}
	}
}
