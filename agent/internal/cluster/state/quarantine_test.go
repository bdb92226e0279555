package state_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

func quarantine(c *state.Config) {
	c.Quarantine = 30 * time.Second
	c.ReconnectInterval = 1000 * time.Hour
}

// gone makes x a member that left, with the last intent at time 10.
func (r *rig) gone(how string) {
	r.t.Helper()
	switch how {
	case "left":
		r.put("left")
	case "forced":
		r.put("failed")
		r.receive(&wire.Leave{LTime: 10 + 1, Node: "x"})
	case "pruned":
		r.put("failed")
		r.receive(&wire.Leave{LTime: 11, Node: "x", Prune: true})
	case "reaped":
		r.put("left")
		r.sleep(25 * time.Hour)
		r.want("reaped", r.status("x"), "unknown")
	}
}

// TestReturnAfterLeave: a member that left does not return only because memberlist reports it as
// alive. It returns with a newer join intent, which can arrive before or after the report, or if it
// is still alive at the end of the quarantine.
func TestReturnAfterLeave(t *testing.T) {
	t.Parallel()
	joined := "member-join x(alive)"
	for _, how := range []string{"left", "forced", "pruned", "reaped"} {
		start := func(t *testing.T) *rig {
			r := newRig(t, quarantine)
			r.gone(how)
			return r
		}
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			r := start(t)
			before := r.status("x")
			r.want("reported as alive", summary(r.step(state.NodeJoin{Node: node("x")})), "")
			r.want("reported again", summary(r.step(state.NodeJoin{Node: node("x")})), "")
			r.want("it has another tag", summary(r.step(state.NodeUpdate{Node: node("x")})), "")
			r.want("status", r.status("x"), before)
			old := &wire.PushPull{LTime: 9, StatusLTimes: map[string]lamport.Time{"x": 9}}
			r.want("an old state", summary(r.step(state.RemoteState{State: old})), "")
			r.want("memberlist detects that it is dead", summary(r.step(state.NodeLeave{Node: node("x")}))+logs(nil), "")
			r.want("a minute later", summary(r.sleep(time.Minute)), "")
			r.want("status", r.status("x"), before)
		})
		t.Run(how+", asked", func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.step(state.NodeJoin{Node: node("x")})
			if next := r.s.Next(r.now).Sub(r.now); next > time.Second {
				t.Errorf("next tick in %v", next)
			}
			at := uint64(r.s.Clocks().Member)
			r.want("asked", summary(r.sleep(time.Second)), fmt.Sprintf("send leave(x,%d) to x 10.0.0.120:7946", at))
			r.want("patience", summary(r.sleep(4*time.Second)), "")
			r.want("asked again", summary(r.sleep(time.Second)), fmt.Sprintf("send leave(x,%d) to x 10.0.0.120:7946", at+1))
			r.want("says no", summary(r.receive(&wire.Join{LTime: wireTime(at + 2), Node: "x"})), joined+fmt.Sprintf("; broadcast join(x,%d)", at+2))
			r.want("status", r.status("x"), fmt.Sprintf("alive@%d", at+2))
			r.want("content", summary(r.sleep(7*time.Second)), "")
		})
		t.Run(how+", join first", func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.receive(&wire.Join{LTime: 40, Node: "x"})
			r.want("then memberlist", summary(r.step(state.NodeJoin{Node: node("x")})), joined)
			r.want("status", r.status("x"), "alive@40")
		})
		t.Run(how+", join by push/pull", func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.step(state.NodeJoin{Node: node("x")})
			pp := &wire.PushPull{LTime: 50, StatusLTimes: map[string]lamport.Time{"x": 40}}
			r.want("effects", summary(r.step(state.RemoteState{State: pp})), joined)
		})
		t.Run(how+", join older than the leave", func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.receive(&wire.Join{LTime: 10, Node: "x"})
			r.want("effects", summary(r.step(state.NodeJoin{Node: node("x")})), "")
		})
		t.Run(how+", still there", func(t *testing.T) {
			t.Parallel()
			r := start(t)
			r.step(state.NodeJoin{Node: node("x")})
			r.receive(&wire.Leave{LTime: 41, Node: "x"}) // an intent from a member that lists it as left
			r.sleep(29 * time.Second)
			r.want("the quarantine is over", summary(r.sleep(time.Second)), joined)
			r.want("it fails like any other member", summary(r.step(state.NodeLeave{Node: node("x")})), "member-failed x(failed)")
		})
	}
	t.Run("failed", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, quarantine)
		r.put("failed")
		r.sleep(25 * time.Hour)
		r.want("reaped", r.status("x"), "unknown")
		r.want("returns", summary(r.step(state.NodeJoin{Node: node("x")})), joined)
	})
	t.Run("left twice", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, quarantine)
		r.put("left")
		r.receive(&wire.Join{LTime: 20, Node: "x"})
		r.step(state.NodeJoin{Node: node("x")})
		r.receive(&wire.Leave{LTime: 30, Node: "x"})
		r.step(state.NodeLeave{Node: node("x")})
		r.want("status", r.status("x"), "left@30")
		r.want("reported as alive", summary(r.step(state.NodeJoin{Node: node("x")})), "")
	})
	t.Run("local agent", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, quarantine)
		r.step(state.LeaveBegin{})
		r.step(state.NodeLeave{Node: node("self")})
		r.want("effects", summary(r.step(state.NodeJoin{Node: node("self")})), "member-join self(alive)")
	})
}

// TestPrunedMembersInPushPull: for TombstoneTimeout, push/pulls list pruned members as left, for
// peers that were away at that time.
func TestPrunedMembersInPushPull(t *testing.T) {
	t.Parallel()
	r := newRig(t, quarantine)
	r.gone("pruned")
	away := newRig(t, quarantine)
	away.put("failed")
	exchange := func() []state.Effect {
		pp, err := wire.DecodePushPull(wire.Encode(r.s.LocalState()))
		if err != nil {
			t.Fatal(err)
		}
		return away.step(state.RemoteState{State: pp})
	}
	away.want("effects", summary(exchange()), "member-leave x(left)")
	r.want("unmoved", summary(r.step(state.RemoteState{State: away.s.LocalState()})), "")
	r.sleep(24*time.Hour + time.Second)
	if pp := r.s.LocalState(); len(pp.LeftMembers) != 0 || len(pp.StatusLTimes) != 1 {
		t.Errorf("after a day: %+v", pp)
	}
	r = newRig(t, quarantine)
	r.gone("reaped")
	if pp := r.s.LocalState(); len(pp.LeftMembers) != 0 {
		t.Errorf("a reaped member is listed: %+v", pp)
	}
}

func TestTombstonesAreBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, quarantine)
	for i := range 1030 {
		name := fmt.Sprint("n", i)
		r.joins(name)
		r.step(state.NodeLeave{Node: node(name)})
		r.receive(&wire.Leave{LTime: wireTime(uint64(100 + i)), Node: name, Prune: true})
		r.now = r.now.Add(time.Millisecond)
	}
	if n := len(r.s.LocalState().LeftMembers); n != 1024 {
		t.Errorf("%d are remembered, want 1024", n)
	}
	r.want("the first is forgotten", summary(r.step(state.NodeJoin{Node: node("n5")})), "member-join n5(alive)")
	r.want("the last is not", summary(r.step(state.NodeJoin{Node: node("n1029")})), "")
	r.sleep(31 * 24 * time.Hour) // n1029 is still reported as alive, so it returns
	r.want("after a month", summary(r.step(state.NodeJoin{Node: node("n900")})), "member-join n900(alive)")
}
