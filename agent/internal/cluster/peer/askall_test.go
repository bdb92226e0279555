package peer_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/system/life"
)

func TestAskAll(t *testing.T) {
	t.Parallel()
	const never = 1000
	second := func(_, _ time.Duration) time.Duration { return time.Second }
	doubling := func(last, _ time.Duration) time.Duration { return max(2*last, time.Second) }
	for _, tt := range []struct {
		name   string
		survey peer.Survey
		needs  []int // for each member, the requests until it is done; each takes a second
		asked  []int
		open   []int
		took   time.Duration
		atOnce int
	}{
		{name: "no members"},
		{"once", peer.Survey{}, []int{1, 2, 1}, []int{1, 1, 1}, []int{1}, time.Second, 3},
		{"limit", peer.Survey{AtOnce: 2}, []int{1, 1, 1, 1, 1}, []int{1, 1, 1, 1, 1}, nil, 3 * time.Second, 2},
		{"default limit", peer.Survey{}, slices.Repeat([]int{1}, 65), slices.Repeat([]int{1}, 65), nil, 2 * time.Second, 64},
		{"again", peer.Survey{Again: doubling}, []int{1, 3}, []int{1, 3}, nil, 6 * time.Second, 2},
		{
			"a pause frees the slot", peer.Survey{AtOnce: 1, Again: second, Timeout: 3500 * time.Millisecond},
			[]int{never, never}, []int{2, 2}, []int{0, 1}, 3500 * time.Millisecond, 1,
		},
		{
			"each is asked despite the timeout", peer.Survey{AtOnce: 1, Again: second, Timeout: time.Millisecond},
			[]int{1, 1, 1}, []int{1, 1, 1}, []int{0, 1, 2}, time.Millisecond, 1,
		},
		{
			"enough", peer.Survey{Again: doubling, Enough: func(i int) bool { return i == 1 }},
			[]int{1, 2, never}, []int{1, 2, 2}, []int{2}, 3 * time.Second, 3,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				running, atOnce := 0, 0
				count := func(n int) {
					mu.Lock()
					defer mu.Unlock()
					running += n
					atOnce = max(atOnce, running)
				}
				start, asked := time.Now(), make([]int, len(tt.needs))
				open := peer.AskAll(t.Context(), tt.needs, tt.survey, func(ctx context.Context, i, needs int) bool {
					count(1)
					defer count(-1)
					asked[i]++
					return life.Sleep(ctx, time.Second) == nil && asked[i] >= needs
				})
				if took := time.Since(start); !slices.Equal(asked, tt.asked) || !slices.Equal(open, tt.open) || took != tt.took {
					t.Errorf("asked %v, open %v, took %v; want %v, %v, %v", asked, open, took, tt.asked, tt.open, tt.took)
				}
				if atOnce != tt.atOnce || running != 0 {
					t.Errorf("%d at once, want %d; %d still run", atOnce, tt.atOnce, running)
				}
			})
		})
	}
}

func TestAskAllAsksNoMoreThanEnough(t *testing.T) {
	t.Parallel()
	asked := 0
	survey := peer.Survey{AtOnce: 1, Enough: func(int) bool { return asked == 3 }}
	open := peer.AskAll(t.Context(), make([]string, 10), survey, func(context.Context, int, string) bool {
		asked++
		return true
	})
	if asked != 3 || len(open) != 7 {
		t.Errorf("asked %d members, and %d are open", asked, len(open))
	}
}
