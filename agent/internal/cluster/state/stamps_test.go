package state_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

const year = 365 * 24 * time.Hour

// program is what a member runs. It decides which fields of an event the member sends and stores.
type program int

const (
	current     program = iota
	lastRelease         // it has Sent, but no Stamp
	serf                // it has neither, and stores no flag
)

// eventHost is a State whose events go through a pipeline that holds none.
type eventHost struct {
	*rig
	program program
	ahead   time.Duration // its wall clock

	pipeline *event.Pipeline
	log      *event.Cursor
	seen     map[string]bool // payloads
	ran      []string
	skipped  []string
}

func newEventHost(t *testing.T, p program) *eventHost {
	h := &eventHost{program: p, seen: map[string]bool{}}
	h.rig = newRig(t, func(c *state.Config) {
		c.StampEvents = p != serf
		c.WallClock = func() time.Time { return h.now.Add(h.ahead) }
	})

	log := event.NewLog(64)
	h.log = log.Subscribe()
	skip := func(e *event.User) { h.skipped = append(h.skipped, string(e.Payload)) }
	h.pipeline = event.StartPipeline(event.PipelineConfig{Out: log, Superseded: skip})
	return h
}

func (h *eventHost) apply(in state.Input) []state.Effect {
	effects := h.step(in)
	for _, emit := range all[state.Emit](effects) {
		h.seen[string(emit.Event.(*event.User).Payload)] = true
		h.pipeline.Emit(emit.Event)
	}
	for e, _ := h.log.TryNext(); e != nil; e, _ = h.log.TryNext() {
		h.ran = append(h.ran, string(e.(*event.User).Payload))
	}
	return effects
}

// send returns the message of a new event.
func (h *eventHost) send(payload string) wire.UserEvent {
	effects := h.apply(state.UserEvent{Name: "deploy", Payload: []byte(payload), Coalesce: true})
	m, err := wire.Decode(all[state.Broadcast](effects)[0].Msg)
	if err != nil {
		h.t.Fatal(err)
	}
	sent := *m.(*wire.UserEvent)
	if h.program != current {
		sent.Stamp = lamport.Stamp{}
	}
	return sent
}

// pull merges the state of another host.
func (h *eventHost) pull(from *eventHost, ignoreOld bool) {
	from.s.SetTime(from.now)
	pp, err := wire.DecodePushPull(wire.Encode(from.s.LocalState()))
	if err != nil {
		h.t.Fatal(err)
	}

	if from.program != current {
		pp.Stamp = lamport.Stamp{}
	}
	for _, slot := range pp.Events {
		for i, e := range slot.Events {
			switch from.program {
			case lastRelease:
				slot.Events[i].Stamp = lamport.Stamp{}
			case serf:
				slot.Events[i] = wire.SlotEvent{Name: e.Name, Payload: e.Payload}
			}
		}
	}
	h.apply(state.RemoteState{State: pp, IgnoreOld: ignoreOld})
}

// scatterEvents lets hosts with changing clocks send events, which arrive in any order or not at all.
// Then all hosts exchange their states. It returns what the sender of each event had seen.
func scatterEvents(seed uint64, hosts []*eventHost) (seenBefore map[string]map[string]bool) {
	r := rand.New(rand.NewPCG(seed, 0))
	clocks := []time.Duration{0, 0, 3 * time.Second, -8 * time.Second, time.Hour, -time.Hour, 4 * year, -4 * year}
	pauses := []time.Duration{0, time.Millisecond, 6 * time.Second, time.Minute}
	seenBefore = map[string]map[string]bool{}

	var sent []wire.UserEvent
	for step := range 40 {
		pause := pauses[r.IntN(len(pauses))]
		for _, h := range hosts {
			h.now = h.now.Add(pause)
		}

		switch h, action := hosts[r.IntN(len(hosts))], r.IntN(6); {
		case action == 0:
			h.ahead = clocks[r.IntN(len(clocks))]
		case action == 1:
			h.pull(hosts[r.IntN(len(hosts))], false)
		case action < 4 && len(sent) > 0:
			m := sent[r.IntN(len(sent))]
			h.apply(state.Receive{Msg: &m})
		default:
			payload := fmt.Sprint(step)
			seenBefore[payload] = maps.Clone(h.seen)
			sent = append(sent, h.send(payload))
		}
	}

	for _, h := range hosts {
		for _, from := range hosts {
			h.pull(from, false)
		}
	}
	return seenBefore
}

func TestAllHostsRunEventsInOneOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		hosts := []*eventHost{newEventHost(t, current), newEventHost(t, current), newEventHost(t, current), newEventHost(t, current)}
		scatterEvents(seed, hosts)

		ranBefore := map[[2]string]bool{}
		for _, h := range hosts {
			if last, want := h.ran[len(h.ran)-1], hosts[0].ran[len(hosts[0].ran)-1]; last != want {
				t.Fatalf("seed %d: hosts end on %s and %s", seed, last, want)
			}
			for i, first := range h.ran {
				for _, second := range h.ran[i+1:] {
					ranBefore[[2]string{first, second}] = true
					if ranBefore[[2]string{second, first}] {
						t.Fatalf("seed %d: hosts disagree about %s and %s", seed, first, second)
					}
				}
			}
		}
	}
}

// Members of other programs forward events without their stamps, so each can arrive in two forms.
func TestEventIsNewerThanAllThatItsSenderHadSeen(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		hosts := []*eventHost{newEventHost(t, current), newEventHost(t, current)}
		hosts = append(hosts, newEventHost(t, program(seed%3)), newEventHost(t, program(seed/3%3)))
		seenBefore := scatterEvents(seed, hosts)

		var events []*wire.UserEvent
		for _, h := range hosts[:2] {
			for _, slot := range h.s.LocalState().Events {
				for i := range slot.Events {
					events = append(events, slot.Events[i].Event(slot.LTime))
				}
			}
		}
		position := func(m *wire.UserEvent) event.Position {
			return event.Position{LTime: m.LTime, Stamp: m.Stamp, Sent: m.Sent}
		}
		for _, later := range events {
			for _, earlier := range events {
				if seenBefore[string(later.Payload)][string(earlier.Payload)] && !position(earlier).Before(position(later)) {
					t.Fatalf("seed %d: %+v is not newer than %+v, which its sender had seen", seed, later, earlier)
				}
			}
		}
	}
}

func TestNewHostThatJoinsThroughAMemberWithoutStamps(t *testing.T) {
	t.Parallel()
	for _, p := range []program{lastRelease, serf} {
		fast, seed, joiner := newEventHost(t, current), newEventHost(t, p), newEventHost(t, current)
		fast.ahead = year
		first := fast.send("v1")
		seed.apply(state.Receive{Msg: &first})
		joiner.pull(seed, true)

		second := joiner.send("v2")
		fast.apply(state.Receive{Msg: &second})
		fast.want("after a clock that was ahead", strings.Join(fast.ran, " "), "v1 v2")
	}
}

// Their clocks may be behind, and they do not date their events by what they have seen.
func TestLamportTimesOrderTheEventsOfOtherPrograms(t *testing.T) {
	t.Parallel()
	for _, p := range []program{lastRelease, serf} {
		h, other := newEventHost(t, current), newEventHost(t, p)
		other.ahead = -time.Hour
		first, second := other.send("a"), other.send("b")
		h.send("own")
		h.apply(state.Receive{Msg: &second})
		h.apply(state.Receive{Msg: &first})
		h.want("ran", strings.Join(h.ran, " "), "own b")
		h.want("skipped", strings.Join(h.skipped, " "), "a")
	}
}

func TestDigestsSpreadTheClockOfStamps(t *testing.T) {
	t.Parallel()
	fast, other := newEventHost(t, current), newEventHost(t, current)
	digest := func() uint64 { return fast.s.Digest(wire.DigestRequest{}).EventMillis }
	fast.ahead = year
	other.apply(state.RemoteClocks{EventMillis: digest()})
	if m := other.send("a"); m.Stamp.Millis != uint64(epoch.UnixMilli()) {
		t.Errorf("a wrong clock without an event has changed the stamp to %+v", m.Stamp)
	}

	first := fast.send("b")
	fast.s.SetTime(epoch.Add(1000 * time.Second))
	other.apply(state.RemoteClocks{EventMillis: digest()})
	if m := other.send("c"); m.Stamp.Millis != first.Stamp.Millis+999_000 {
		t.Errorf("1000 s after the stamp %+v, got %+v", first.Stamp, m.Stamp)
	}
}

func TestLargestStampDoesNotHideLaterEvents(t *testing.T) {
	t.Parallel()
	h := newEventHost(t, current)
	damaged := lamport.Stamp{Millis: 1<<64 - 1, After: 1<<64 - 1}
	h.apply(state.Receive{Msg: &wire.UserEvent{LTime: 1, Name: "deploy", Payload: []byte("a"), Stamp: damaged}})
	h.apply(state.RemoteState{State: &wire.PushPull{Stamp: damaged}})
	h.now = h.now.Add(time.Hour)

	if m := h.send("b"); m.Stamp != (lamport.Stamp{Millis: lamport.MaxMillis, After: 1}) {
		t.Errorf("got the stamp %+v", m.Stamp)
	}
	h.want("ran", strings.Join(h.ran, " "), "a b")
}

func TestRepeatOfAnEventWithItsLamportTime(t *testing.T) {
	t.Parallel()
	at := func(millis uint64) *wire.UserEvent {
		return &wire.UserEvent{LTime: 1, Name: "a", Stamp: lamport.Stamp{Millis: millis}}
	}
	pushPull := func(millis uint64) state.Input {
		slot := &wire.EventSlot{LTime: 1, Events: []wire.SlotEvent{{Name: "a", Stamp: at(millis).Stamp}}}
		return state.RemoteState{State: &wire.PushPull{Events: []*wire.EventSlot{slot}}}
	}
	const runs = "user-event: a; broadcast event(a,1)"

	r := newRig(t)
	r.want("the first", summary(r.receive(at(5000))), runs)
	r.want("of another sender at once", summary(r.receive(at(6000))), "")
	r.want("without its stamp", summary(r.receive(at(0))), "")
	r.want("sent later", summary(r.receive(at(6001))), runs)
	r.want("the first again", summary(r.receive(at(5000))), "")
	r.want("in an exchange", summary(r.step(pushPull(9000))), "broadcast event(a,1); user-event: a")
	r.want("in the next one", summary(r.step(pushPull(9000))), "")
}
