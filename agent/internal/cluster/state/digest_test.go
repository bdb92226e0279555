package state_test

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

func compare(a, b *state.State) state.Difference { return a.Compare(b.Digest(a.DigestRequest())) }

func syncedRig(t *testing.T, status string) *rig {
	r := newRig(t)
	r.step(state.RemoteState{State: &wire.PushPull{}})
	r.put(status)
	return r
}

func TestDigest(t *testing.T) {
	t.Parallel()
	tagged, moved := node("x"), node("x")
	tagged.Meta, moved.Port = []byte("web"), 1
	members, events, equal := state.Difference{Members: true}, state.Difference{Events: true}, state.Difference{}
	for _, tt := range []struct {
		here, there string
		then        state.Input // there
		want        state.Difference
	}{
		{"alive", "alive", nil, equal},
		{"unknown", "alive", nil, members},
		{"alive", "leaving", nil, members},
		{"alive", "failed", nil, members},
		{"failed", "left", nil, members},
		{"alive", "alive", state.NodeUpdate{Node: tagged}, members},
		{"alive", "alive", state.NodeUpdate{Node: moved}, members},
		{"alive", "alive", state.UserEvent{Name: "deploy"}, events},
		// An exchange of state would not remove these differences.
		{"failed", "unknown", nil, equal},
		{"unknown", "left", nil, equal},
	} {
		a, b := syncedRig(t, tt.here), syncedRig(t, tt.there)
		if tt.then != nil {
			b.step(tt.then)
		}
		if got := compare(a.s, b.s); got != tt.want {
			t.Errorf("%s and %s, then %+v: got %+v, want %+v", tt.here, tt.there, tt.then, got, tt.want)
		}
	}
}

func TestDigestFindsLeaveAmongManyFailures(t *testing.T) {
	t.Parallel()
	a, b := syncedRig(t, "failed"), syncedRig(t, "left")
	for i := range 100 {
		a.joins(fmt.Sprint(i))
		a.step(state.NodeLeave{Node: node(fmt.Sprint(i))})
	}
	for range 100 {
		if compare(a.s, b.s).Members {
			return
		}
	}
	t.Error("100 comparisons did not find the leave")
}

func TestDigestIgnoresEventsBeforeJoin(t *testing.T) {
	t.Parallel()
	old, joiner := syncedRig(t, "unknown"), newRig(t)
	old.step(state.UserEvent{Name: "deploy"})
	if compare(joiner.s, old.s).Events {
		t.Error("events differ before the join")
	}
	joiner.step(state.RemoteState{State: old.s.LocalState(), IgnoreOld: true})
	if compare(joiner.s, old.s).Events || compare(old.s, joiner.s).Events {
		t.Error("events differ after the join")
	}
}

// A push/pull that is faster than the leave intent does not turn the leave into a failure.
func TestLeaveDuringExchange(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.joins("x")
	r.step(state.RemoteState{State: syncedRig(t, "leaving").s.LocalState()})
	r.receive(&wire.Leave{LTime: 10, Node: "x"})
	r.step(state.NodeLeave{Node: node("x")})
	if got := r.status("x"); got != "left@10" {
		t.Errorf("x is %s, want left@10", got)
	}
}

func FuzzDigest(f *testing.F) {
	f.Add(wire.EncodeDigest(wire.DigestRequest{EventsFrom: 1}))
	f.Add(wire.EncodeDigest(wire.Digest{EventLTime: 1<<64 - 1}))
	f.Fuzz(func(t *testing.T, body []byte) {
		r := syncedRig(t, "left")
		r.step(state.UserEvent{Name: "deploy"})
		if request, err := wire.DecodeDigest[wire.DigestRequest](body); err == nil {
			if answer := r.s.Digest(request).EncodeWithin(len(body)); len(answer) > len(body) {
				t.Errorf("%d bytes answer a request of %d", len(answer), len(body))
			}
		}
		if d, err := wire.DecodeDigest[wire.Digest](body); err == nil {
			r.step(state.RemoteClocks{Member: d.LTime, Event: d.EventLTime, Query: d.QueryLTime})
			r.s.Compare(d)
		}
	})
}
