package agent

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/lamport"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/repair"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

const (
	// repairInterval is the average time between two comparisons of recent user events with a random
	// member, while there are new ones. An event that is younger may still be on its way.
	repairInterval = 300 * time.Millisecond
	// repairRounds is with how many members each event is compared, since one of them may have missed it as well.
	repairRounds = 3
	// repairTries is how many members are asked in one round if they do not answer.
	repairTries = 3
)

// eventRepair finds user events that this agent missed. It does nothing while there are no user events.
type eventRepair struct {
	news  chan struct{} // capacity 1: a user event was heard
	hints chan hint     // capacity 1
}

// hint is the range in which another member has events that this agent lacks.
type hint struct {
	member string
	times  repair.Range
}

func newEventRepair() eventRepair {
	return eventRepair{news: make(chan struct{}, 1), hints: make(chan hint, 1)}
}

// differs reports that a member has other events in a range of times. It never blocks.
func (r *eventRepair) differs(member string, from, to lamport.Time) {
	select {
	case r.hints <- hint{member, repair.Range{From: from, To: to}}:
	default: // the next comparison finds the difference
	}
}

// repairEvents compares and fetches until the agent stops.
func (a *Agent) repairEvents() {
	checked, _ := a.eventTimes()
	for {
		select {
		case <-a.eventRepair.news:
			checked = a.compareEvents(checked)
		case h := <-a.eventRepair.hints:
			_, _ = a.fetchEvents(h.member, h.times)
		case <-a.life.Done():
			return
		}
	}
}

// compareEvents compares user events from the time checked on until there are no new ones, and returns the time up to which this
// is done.
func (a *Agent) compareEvents(checked lamport.Time) lamport.Time {
	var marks [repairRounds]lamport.Time // up to where the last rounds compared
	for i := range marks {
		marks[i] = checked
	}
	var newest lamport.Time // the clock of another member, which is ahead if this agent missed the last events
	for {
		oldest, clock := a.eventTimes()
		to := max(clock, min(newest, clock+eventTimes))
		if checked >= to {
			return checked
		}
		if !a.awaitRepair() {
			return checked
		}
		compared := false
		for range repairTries {
			member, ok := a.randomPeer()
			if !ok {
				compared = true // there is no other gossip agent
				break
			}
			now, err := a.fetchEvents(member, repair.Range{From: max(checked, oldest), To: to})
			newest = max(newest, now)
			if compared = !errors.Is(err, peer.ErrNoAnswer); compared { // other errors last, such as an older version
				break
			}
		}
		if !compared {
			continue
		}
		copy(marks[:], marks[1:])
		marks[repairRounds-1] = to
		if marks[0] > checked {
			a.countMissed(repair.Range{From: max(checked, oldest), To: marks[0]})
			checked = marks[0]
		}
	}
}

// awaitRepair waits for the next comparison, and handles hints in the meantime. It returns false when the agent stops.
func (a *Agent) awaitRepair() bool {
	// All members receive an event at the same time. Without jitter, they would also compare at once.
	next := time.After(repairInterval/2 + rand.N(repairInterval)) //nolint:gosec // protects nothing
	for {
		select {
		case <-next:
			return true
		case h := <-a.eventRepair.hints:
			_, _ = a.fetchEvents(h.member, h.times)
		case <-a.life.Done():
			return false
		}
	}
}

// countMissed counts Lamport times without a user event. A member advances the clock only when it sends an event, so at least
// one event of each such time never arrived.
func (a *Agent) countMissed(r repair.Range) {
	if r.Empty() {
		return
	}
	if missed := int(r.To-r.From) - len(a.eventSlots(r)); missed > 0 {
		metrics.IncrCounter([]string{"gossip", "events", "missed"}, float32(missed))
		a.log.Warn("user events never arrived, and the members that were asked do not have them", "events", missed)
	}
}

// fetchEvents compares a range with a member and fetches the user events that this agent lacks. It
// returns the member's clock.
func (a *Agent) fetchEvents(member string, r repair.Range) (clock lamport.Time, err error) {
	oldest, _ := a.eventTimes()
	r.From = max(r.From, oldest)
	had := -1
	clock, err = repair.Fetch(a.eventSlots, r, func(question []byte) ([]byte, error) {
		// A request is padded to the length of its answer, and most answers contain no events.
		short := wire.PeerOverhead + len(member) + repair.ShortAnswer
		reply, err := a.peers.Call(a.life, member, peer.KindEvents, question, peer.Options{Tries: 1, Length: short})
		return reply.Body, err
	}, func(raw [][]byte) {
		if had < 0 {
			had = a.countEvents(r)
		}
		a.takeEvents(raw)
	})
	if had >= 0 {
		if fetched := a.countEvents(r) - had; fetched > 0 {
			metrics.IncrCounter([]string{"gossip", "events", "fetched"}, float32(fetched))
			a.log.Debug("fetched user events that had not arrived", "events", fetched, "from", member)
		}
	}
	if err != nil && a.life.Err() == nil {
		a.log.Debug("cannot compare user events with a member", "member", member, "err", err)
	}
	return clock, err
}

// takeEvents hands user events to the core, which drops those that it knows.
func (a *Agent) takeEvents(raw [][]byte) {
	inputs := make([]state.Input, 0, len(raw))
	for _, raw := range raw {
		if msg, err := wire.Decode(raw); err == nil && wire.Type(raw[0]) == wire.TypeUserEvent {
			inputs = append(inputs, state.Receive{Msg: msg, Raw: raw})
		}
	}
	a.core.Post(inputs...)
}

// answerEvents compares user events with a member that asks.
func (a *Agent) answerEvents(from string, body []byte, room int) ([]byte, error) {
	// A member that left little room asks again with more.
	_, clock := a.eventTimes()
	answer, lacking, err := repair.Answer(a.eventSlots, clock, body, max(room, peer.MaxPacket-len(a.cfg.NodeName)-64))
	if !lacking.Empty() && from != a.cfg.NodeName {
		a.eventRepair.differs(from, lacking.From, lacking.To)
	}
	return answer, err
}

// randomPeer returns a live member that can compare events.
func (a *Agent) randomPeer() (name string, ok bool) {
	if m := a.view.Load().RandomPeers(1, (*view.Member).RunsGossip); len(m) > 0 {
		return m[0].Name, true
	}
	return "", false
}

func (a *Agent) eventTimes() (oldest, clock lamport.Time) {
	a.core.Inspect(func(s *state.State) { oldest, clock = s.EventTimes() })
	return oldest, clock
}

func (a *Agent) eventSlots(r repair.Range) (slots []*wire.EventSlot) {
	a.core.Inspect(func(s *state.State) { slots = s.EventSlots(r.From, r.To) })
	return slots
}

func (a *Agent) countEvents(r repair.Range) int {
	n := 0
	for _, slot := range a.eventSlots(r) {
		n += len(slot.Events)
	}
	return n
}
