package cluster

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/core"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/cluster/repair"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

const (
	// repairInterval is the average time between two comparisons of recent user events with a random
	// member, while there are new ones. An event that is younger may still be on its way.
	repairInterval = 300 * time.Millisecond
	// repairRounds is the number of members with which each event is compared. A single member may
	// have missed the event as well.
	repairRounds = 3
	// repairTries is how many members are asked in one round if they do not answer.
	repairTries = 3
	// repairWait is the time until a question is first repeated. A search has many questions in a row, so
	// a lost packet must cost little.
	repairWait = 45 * time.Millisecond
)

// eventHint is the range in which another member has events that this agent lacks.
type eventHint struct {
	member string
	times  repair.Range
}

// eventRepair fetches the user events that this agent has missed, and sends others theirs.
type eventRepair struct {
	schedule *antientropy.Repairer[eventHint]
	cfg      *config.Config
	core     *core.Core
	peers    *peer.Peer
	view     *view.Store
	life     *life.Group
	log      hclog.Logger
}

// eventsDiffer reports that a member has other events in a range of times. It never blocks.
func (e *eventRepair) eventsDiffer(member string, from, to lamport.Time) {
	e.schedule.Differs(eventHint{member, repair.Range{From: from, To: to}})
}

// repairEvents fetches the user events that this agent missed. It does nothing while there are none.
func (e *eventRepair) repairEvents() {
	r := &eventRounds{repair: e}
	r.checked, _ = e.eventTimes()
	e.schedule.Run(e.life, r)
}

// eventRounds implements antientropy.Data for recent user events. It moves a window over the
// Lamport times, so that each time is compared in repairRounds rounds.
type eventRounds struct {
	repair  *eventRepair
	checked lamport.Time               // events before this time need no more comparisons
	marks   [repairRounds]lamport.Time // the ends of the ranges of the last rounds, oldest first
	newest  lamport.Time               // the highest clock of another member; ahead if this agent missed events
	next    repair.Range               // the range of the next round; chosen before the pause, so its events can arrive
	silent  string                     // the last member that did not answer
}

// Pace returns repairInterval while events need comparisons, and otherwise 0. changed means that a
// new event has arrived, which starts the rounds again if they had ended.
func (r *eventRounds) Pace(changed bool) time.Duration {
	if changed && r.next.To <= r.checked {
		r.newest = 0
		r.silent = ""
		r.plan()
	}
	if r.next.To <= r.checked {
		return 0
	}
	return repairInterval
}

// plan chooses the range of the next round. It reaches up to the highest known clock, but at most
// one event buffer beyond the clock of this agent.
func (r *eventRounds) plan() {
	oldest, clock := r.repair.eventTimes()
	r.next = repair.Range{From: max(r.checked, oldest), To: max(clock, min(r.newest, clock+eventTimes))}
}

// Round compares the planned range with one member, and plans the next round.
func (r *eventRounds) Round() {
	defer r.plan()
	if !r.compare() {
		return
	}

	// Times before the oldest mark have been compared repairRounds times, so they are finished.
	copy(r.marks[:], r.marks[1:])
	r.marks[repairRounds-1] = r.next.To
	if r.marks[0] > r.checked {
		r.repair.countMissed(repair.Range{From: r.next.From, To: r.marks[0]})
		r.checked = r.marks[0]
	}
}

// compare fetches the missing events of the planned range from a random member. It reports whether
// a member has answered, or there is none to ask.
func (r *eventRounds) compare() bool {
	members := r.repair.view.Load().RandomPeers(repairTries, (*view.Member).RunsGossip)
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	for _, m := range members {
		if m.Name == r.silent && len(members) > 1 {
			continue
		}
		clock, err := r.repair.fetchEvents(m.Name, r.next)
		r.newest = max(r.newest, clock)
		if !errors.Is(err, peer.ErrNoAnswer) { // other errors persist
			return true
		}
		r.silent = m.Name
	}
	return len(members) == 0
}

// Repair fetches events from a member that is known to have other ones.
func (r *eventRounds) Repair(h eventHint) { _, _ = r.repair.fetchEvents(h.member, h.times) }

// countMissed counts Lamport times without a user event. A member advances the clock only when it
// sends an event, so at least one event of each such time never arrived.
func (e *eventRepair) countMissed(r repair.Range) {
	if r.Empty() {
		return
	}
	if missed := int(r.To-r.From) - len(e.eventSlots(r)); missed > 0 {
		metrics.IncrCounter([]string{"gossip", "events", "missed"}, float32(missed))
		e.log.Warn("user events never arrived, and the members that were asked do not have them", "events", missed)
	}
}

// fetchEvents compares a range with a member and fetches the user events that this agent lacks. It
// returns the member's clock.
func (e *eventRepair) fetchEvents(member string, r repair.Range) (clock lamport.Time, err error) {
	oldest, _ := e.eventTimes()
	r.From = max(r.From, oldest)

	ask := func(question []byte) ([]byte, error) {
		// A request is padded to the length of its answer, and most answers contain no events.
		short := wire.PeerOverhead + len(member) + repair.ShortAnswer
		reply, err := e.peers.Call(e.life, member, peer.KindEvents, question, peer.Options{
			Wait:   repairWait,
			Tries:  3,
			Length: short,
		})
		return reply.Body, err
	}

	// The number of fetched events is the count of known events afterwards, minus the count before.
	// Most comparisons fetch nothing, so the first count waits until the member sends events.
	received := false
	knownBefore := 0
	take := func(raw [][]byte) {
		if !received {
			received = true
			knownBefore = e.countEvents(r)
		}
		e.takeEvents(raw)
	}

	clock, err = repair.Fetch(e.eventSlots, r, ask, take)
	if received {
		if fetched := e.countEvents(r) - knownBefore; fetched > 0 {
			metrics.IncrCounter([]string{"gossip", "events", "fetched"}, float32(fetched))
			e.log.Debug("fetched user events that had not arrived", "events", fetched, "from", member)
		}
	}
	if err != nil && e.life.Err() == nil {
		e.log.Debug("cannot compare user events with a member", "member", member, "err", err)
	}
	return clock, err
}

// takeEvents hands user events to the core, which drops those that it knows.
func (e *eventRepair) takeEvents(raw [][]byte) {
	inputs := make([]state.Input, 0, len(raw))
	for _, raw := range raw {
		if msg, err := wire.Decode(raw); err == nil && wire.Type(raw[0]) == wire.TypeUserEvent {
			inputs = append(inputs, state.Receive{Msg: msg, Raw: raw, Fetched: true})
		}
	}
	e.core.Post(inputs...)
}

// answerEvents compares user events with a member that asks.
func (e *eventRepair) answerEvents(from string, body []byte, room int) ([]byte, error) {
	_, clock := e.eventTimes()
	// The answer may always fill a packet. A member that left too little room asks again with more.
	room = max(room, peer.MaxPacket-len(e.cfg.NodeName)-64)
	answer, lacking, err := repair.Answer(e.eventSlots, clock, body, room)
	if !lacking.Empty() && from != e.cfg.NodeName {
		e.eventsDiffer(from, lacking.From, lacking.To)
	}
	return answer, err
}

func (e *eventRepair) eventTimes() (oldest, clock lamport.Time) {
	e.core.Inspect(func(s *state.State) { oldest, clock = s.EventTimes() })
	return oldest, clock
}

func (e *eventRepair) eventSlots(r repair.Range) (slots []*wire.EventSlot) {
	e.core.Inspect(func(s *state.State) { slots = s.EventSlots(r.From, r.To) })
	return slots
}

func (e *eventRepair) countEvents(r repair.Range) int {
	n := 0
	for _, slot := range e.eventSlots(r) {
		n += len(slot.Events)
	}
	return n
}
