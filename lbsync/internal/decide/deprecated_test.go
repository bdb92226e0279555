package decide_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func TestFlapBlock(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		halfLife, limit time.Duration
		distrust        string
		out             time.Duration
	}{
		"no block":        {},
		"points decay":    {time.Minute, time.Hour, "", 2 * time.Minute},
		"max":             {time.Minute, time.Second, "", time.Second},
		"distrusted view": {time.Minute, time.Hour, "isolated", 0},
	} {
		g := lax
		g.Flap = config.Flap{HalfLife: tt.halfLife, Suppress: 3, Reuse: 1, Max: tt.limit}
		d := decide.New(web(g), map[string]decide.Initial{"web": {Last: active("a b c d e f"), Known: true}})
		applied := map[string]decide.Facts{"web": {Gen: 1000}}
		alive := decide.View{Members: members("a b c d e f"), Facts: applied}
		var again time.Time
		for range 4 {
			for range 2 { // removing, then out
				d.Step(start, decide.View{Members: members("a b=failed c d e f"), Distrust: tt.distrust, Facts: applied}, true)
			}
			_, again = d.Step(start, alive, true)
		}
		if tt.out > 0 {
			w, _ := d.Why("web", "b")
			if w.State != pool.Suppressed || w.FlapPoints != 4 || d.Suppressed("web") != 1 || again.Sub(start).Round(time.Second) != tt.out {
				t.Errorf("%s: %+v until %v, want suppressed for %v", name, w, again, tt.out)
			}
			d.Step(again, alive, true)
		}
		if w, _ := d.Why("web", "b"); !w.In {
			t.Errorf("%s: %+v, want traffic", name, w)
		}
	}
}

func TestDrainTimeouts(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {Last: active("a b c"), Known: true}})
	view := decide.View{Members: members("a b+drain c+drain"), Facts: map[string]decide.Facts{"web": {Servers: map[string]instance.Fact{"b": {Sessions: 2}}}}}
	for minute, want := range []int{0, 1, 0} {
		if st, _ := d.Step(start.Add(time.Duration(minute)*time.Minute), view, true); st[0].DrainTimeouts != want {
			t.Errorf("minute %d: %d, want %d", minute, st[0].DrainTimeouts, want)
		}
	}
}

// A failure that the agent holds has cost no traffic, so the return is no flap.
func TestFlapBlockIgnoresHeldMembers(t *testing.T) {
	t.Parallel()
	g := lax
	g.Flap = config.Flap{HalfLife: time.Minute, Suppress: 1, Reuse: 0.5, Max: time.Hour}
	scenario{guard: g, before: "a b", moments: []moment{
		{members: "a b=held", want: "a b", held: "b:view"},
		{members: "a b", want: "a b"},
	}}.run(t)
}
