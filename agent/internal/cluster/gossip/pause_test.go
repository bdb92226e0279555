package gossip

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

func TestPauseFilter(t *testing.T) {
	t.Parallel()
	web := state.Node{Name: "web", Port: 1}
	for steps, want := range map[string][]string{
		"fail":                           {"NodeLeave 0s"},
		"fail return":                    {"NodeLeave 0s", "NodeJoin 0s"},
		"pause fail return":              nil,
		"pause run fail return":          nil,
		"pause fail retag":               {"NodeUpdate 3s"},
		"pause fail move":                {"NodeLeave 3s", "NodeJoin 3s"},
		"pause fail":                     {"exchange 3.25s", "NodeLeave 3.88s"},
		"pause fail run return":          {"exchange 3.25s"},
		"pause run run fail":             {"NodeLeave 3.8s"},
		"pause fail return leave return": {"NodeLeave 3s", "NodeJoin 3s"},
		"verify leave":                   {"NodeLeave 600ms"},
		"verify leave run return":        nil,
		"verify leave return run leave":  {"NodeLeave 1s"},
		"verify fail":                    {"NodeLeave 0s"},
		"pause leave":                    {"NodeLeave 3s"},
		"alone pause return fail":        {"NodeJoin 3s", "NodeLeave 3s"},
		"pause fail return fail":         {"exchange 3.25s", "NodeLeave 3.88s"},
		"pause fail pause return":        {"exchange 3.25s", "NodeLeave 3.88s", "NodeJoin 6s"},
	} {
		t.Run(steps, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				start, calls := time.Now(), make(chan string, 10)
				record := func(what string) { calls <- fmt.Sprint(what, " ", time.Since(start)) }
				lan, _ := profile("lan")
				peers := &peerList{list: named("other")}
				f := newPauseFilter(lan.ml, peers, func(inputs ...state.Input) {
					for _, in := range inputs {
						record(strings.TrimPrefix(fmt.Sprintf("%T", in), "state."))
					}
				}, func(string, string) {})
				f.last = start
				go f.run(func(string, string) { record("exchange") }, t.Context().Done())
				actions := map[string]func(){
					"pause":  func() { time.Sleep(3 * time.Second) },
					"run":    func() { time.Sleep(400 * time.Millisecond) },
					"fail":   func() { f.declared("web"); f.leave(web) },
					"leave":  func() { f.leave(web) },
					"verify": func() { f.verifyBy(func(_ state.Node, done func()) { time.AfterFunc(600*time.Millisecond, done) }) },
					"alone":  func() { peers.remove("other") },
					"return": func() { f.join(web) },
					"retag":  func() { f.join(state.Node{Name: "web", Port: 1, Meta: []byte("new")}) },
					"move":   func() { f.join(state.Node{Name: "web", Port: 2}) },
				}
				for step := range strings.FieldsSeq(steps) {
					f.tick()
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

// EndPause makes the agent act as if it had just continued after a pause. Timers of a simulated
// agent cannot be paused.
func (g *Gossip) EndPause() {
	g.pauses.mu.Lock()
	defer g.pauses.mu.Unlock()
	g.pauses.last = time.Now().Add(-time.Minute)
}
