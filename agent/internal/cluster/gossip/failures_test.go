package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

func TestFailureFilter(t *testing.T) {
	t.Parallel()
	web := state.Node{Name: "web", Port: 1}
	for steps, want := range map[string][]string{
		"fail":                         {"NodeLeave 0s"},
		"fail return":                  {"NodeLeave 0s", "NodeJoin 0s"},
		"doubt fail return":            nil,
		"doubt fail retag":             {"NodeUpdate 0s"},
		"doubt fail move":              {"NodeLeave 0s", "NodeJoin 0s"},
		"doubt fail":                   {"NodeLeave 600ms"},
		"doubt fail run run return":    {"NodeLeave 600ms", "NodeJoin 800ms"},
		"leave":                        {"NodeLeave 600ms"},
		"leave run return":             nil,
		"leave return run leave":       {"NodeLeave 1s"},
		"fail return leave run return": {"NodeLeave 0s", "NodeJoin 0s"},
	} {
		t.Run(steps, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				start, calls, doubts := time.Now(), make(chan string, 10), false
				f := newFailureFilter(func(inputs ...state.Input) {
					for _, in := range inputs {
						calls <- fmt.Sprint(strings.TrimPrefix(fmt.Sprintf("%T", in), "state."), " ", time.Since(start))
					}
				}, func(string) {})
				f.verifyBy(func(_ state.Node, own bool, _ func() bool, confirm func()) bool {
					if own && !doubts {
						return false
					}
					time.AfterFunc(600*time.Millisecond, confirm)
					return true
				})
				actions := map[string]func(){
					"doubt":  func() { doubts = true },
					"run":    func() { time.Sleep(400 * time.Millisecond) },
					"fail":   func() { f.declared("web"); f.leave(web) },
					"leave":  func() { f.leave(web) },
					"return": func() { f.join(web) },
					"retag":  func() { f.join(state.Node{Name: "web", Port: 1, Meta: []byte("new")}) },
					"move":   func() { f.join(state.Node{Name: "web", Port: 2}) },
				}
				for step := range strings.FieldsSeq(steps) {
					actions[step]()
				}
				time.Sleep(time.Minute)
				var got []string
				for range len(calls) {
					got = append(got, <-calls)
				}
				if !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		})
	}
}

// Only a pause of an agent with peers starves it, and for a few seconds.
func TestPauses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		peers       []peer
		pause, rest time.Duration
		want        int
	}{
		{named("other"), 400 * time.Millisecond, 0, 1},
		{named("other"), 500 * time.Millisecond, 0, 3},
		{named("other"), time.Minute, 0, 5},
		{named("other"), time.Minute, 7 * time.Second, 1},
		{nil, time.Minute, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			lan, _ := profile("lan")
			s := starvation{ml: lan.ml, peers: &peerList{list: tt.peers}, slowed: func(int) {}, paused: func(time.Duration) {}, last: time.Now()}
			time.Sleep(tt.pause)
			s.tick()
			if got := s.meter.Slowdown(time.Now().Add(tt.rest)); got != tt.want {
				t.Errorf("%+v: slowdown %d", tt, got)
			}
		})
	}
}

// EndPause makes the agent act as if it had just continued after a pause. Timers of a simulated
// agent cannot be paused.
func (g *Gossip) EndPause() {
	g.starvation.mu.Lock()
	defer g.starvation.mu.Unlock()
	g.starvation.last = time.Now().Add(-time.Minute)
}

// Late makes the agent act as if a timer had been late.
func (g *Gossip) Late(by time.Duration) {
	g.starvation.note(by)
	g.starvation.watch()
}

// HostAccepts is hostAccepts for the tests with clusters.
func (g *Gossip) HostAccepts(addr netip.AddrPort) bool {
	return g.hostAccepts(state.Node{Addr: addr.Addr(), Port: addr.Port()})
}
