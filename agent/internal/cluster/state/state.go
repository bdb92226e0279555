package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Errors of local requests, in Serf's words, which RPC clients see. Errors about sizes are created
// where they occur, because they contain the limit.
var (
	ErrNotAlive     = errors.New("Serf can't Join after Leave or Shutdown")    //nolint:staticcheck // Serf's words
	ErrLeaving      = errors.New("Leave already in progress")                  //nolint:staticcheck // Serf's words
	ErrLeft         = errors.New("already left")                               // callers can treat it as success
	ErrShutdown     = errors.New("Leave called after Shutdown")                //nolint:staticcheck // Serf's words
	ErrNoQueries    = errors.New("Feature not supported")                      //nolint:staticcheck // Serf's words
	ErrReservedName = errors.New("Queries cannot contain the '_serf_' prefix") //nolint:staticcheck // Serf's words
	ErrAnswered     = errors.New("response already sent")
	ErrDeadline     = errors.New("response is past the deadline")
)

// Phase is the phase of the local agent's life.
type Phase uint8

// The phases, in order.
const (
	PhaseAlive Phase = iota
	PhaseLeaving
	PhaseLeft
	PhaseShutdown
)

// State is one agent's knowledge of the cluster. The package comment explains its use.
type State struct {
	cfg   Config
	rand  *rand.Rand
	name  string
	phase Phase
	tags  map[string]string // as configured, for filters

	clocks     clocks
	members    table
	intents    map[string]intent
	prunes     map[string]time.Time    // members to forget once they are gone, but not before this time
	tombstones map[string]tombstone    // of members that left and are forgotten
	quarantine map[string]*quarantined // members that left and may be back

	absent   map[string]netip.AddrPort // members of the last run, and failed ones that were removed
	absentAt map[string]time.Time      // when expireAbsent first saw each absent member
	removed  []string                  // the absent members that failed and were removed, oldest first
	former   map[string]netip.AddrPort // members of the last run, if that may have been in another cluster
	withheld bool                      // absent lacks the members of the last run, as the host may have moved

	firstJoin firstJoin
	// joinTime is set if the first exchange could not show which user events are old. Missed events
	// that were sent before it are skipped. The first accepted event clears it.
	joinTime *joinTime

	stamps  stampClock
	history event.History // of the user events below events.min

	events    EventRing
	queries   queryRing
	open      map[queryKey]*openQuery    // received, and not answered yet
	openOrder []queryKey                 // the keys of open, oldest first
	running   map[lamport.Time]*ownQuery // sent by this agent, and waiting for answers

	vote       *vote  // about the owner of this agent's name; nil if there is none
	probing    bool   // a Probe is under way
	quitReason string // why this agent quits if the probe finds the winner

	nextReap, nextReconnect time.Time // zero before the first Step

	// now and out belong to the current Step.
	now time.Time
	out []Effect
}

// New returns the state of an agent that knows only itself. The local node is alive from the start.
// Only its Name must be set; the NodeJoin that memberlist reports for it contains the rest.
func New(cfg Config, local Node) *State {
	s := &State{
		cfg:        cfg,
		rand:       cfg.Rand,
		name:       local.Name,
		tags:       cfg.Tags,
		clocks:     newClocks(),
		members:    newTable(),
		intents:    make(map[string]intent),
		prunes:     make(map[string]time.Time),
		tombstones: make(map[string]tombstone),
		quarantine: make(map[string]*quarantined),
		absentAt:   make(map[string]time.Time),
		absent:     make(map[string]netip.AddrPort),
		events:     NewEventRing(cfg.EventBuffer),
		queries:    newQueryRing(cfg.QueryBuffer),
		open:       make(map[queryKey]*openQuery),
		running:    make(map[lamport.Time]*ownQuery),
	}
	if s.rand == nil {
		s.rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())) //nolint:gosec // picks peers, protects nothing
	}

	s.addMember(local)
	s.out = nil // a damaged meta is logged when memberlist reports the node
	return s
}

// Step applies one input at the given time and returns the effects, in order. With an error there
// are no effects and nothing changed.
func (s *State) Step(now time.Time, in Input) ([]Effect, error) {
	s.now = now
	s.out = nil
	if s.nextReap.IsZero() {
		s.nextReap = now.Add(s.cfg.ReapInterval)
		s.nextReconnect = now.Add(s.cfg.ReconnectInterval)
	}

	err := s.step(in)
	out := s.out
	s.out = nil
	if err != nil {
		return nil, err
	}
	return out, nil
}

// SetTime lets time pass without an input. Call it before LocalState and Digest, which read a clock.
func (s *State) SetTime(now time.Time) { s.now = now }

// step passes an input to the rule that handles it. Only local requests can fail.
func (s *State) step(in Input) error {
	switch in := in.(type) {
	// From memberlist and from peers.
	case NodeJoin:
		s.nodeJoin(in.Node)
	case NodeUpdate:
		s.nodeUpdate(in.Node)
	case NodeLeave:
		s.nodeLeave(in.Node)
	case NameConflict:
		s.nameConflict(in.Existing, in.Other)
	case Probed:
		s.probed(in)
	case Receive:
		if m, ok := in.Msg.(*wire.UserEvent); ok && in.Fetched {
			// A comparison can also find events from before this agent joined.
			if skipped := s.skipIfSentBeforeJoin(m); skipped {
				return nil
			}
		}
		s.receive(in.Msg, in.Raw)
	case RemoteState:
		s.mergeRemote(in.State, in.IgnoreOld)
		s.emit(Exchanged{})
	case RemoteClocks:
		s.witnessClocks(Clocks{Member: in.Member, Event: in.Event, Query: in.Query})
		s.witnessPeerStamp(lamport.Stamp{Millis: in.EventMillis})

	// Local requests about membership.
	case Joined:
		return s.joined()
	case LeaveBegin:
		return s.leaveBegin()
	case LeaveDone:
		if s.phase == PhaseLeaving {
			s.phase = PhaseLeft
		}
	case Shutdown:
		if s.phase < PhaseLeft {
			s.logf(hclog.Warn, "Shutdown without a Leave")
		}
		s.phase = PhaseShutdown
	case ForceLeave:
		s.declareLeave(in.Name, in.Prune)

	// Local requests about events and queries.
	case UserEvent:
		return s.sendUserEvent(in)
	case Query:
		return s.askQuery(in)
	case QueryCancel:
		s.cancelQuery(in.LTime, in.ID)
	case Respond:
		return s.respond(queryKey{in.LTime, in.ID}, in.Payload)
	case LocalTags:
		if _, err := wire.EncodeTags(in.Tags, s.cfg.Protocol); err != nil {
			return err
		}
		s.tags = in.Tags

	// What is known of the time before this run.
	case Restore:
		s.restore(in)
	case Replay:
		s.firstJoin.replay = true
	case RestoreFailed:
		s.restoreFailed(in)
	case Withhold:
		s.withhold(in)
	case Recall:
		s.recall(in)
	case Disown:
		s.disown(in)

	case Tick:
		s.tick()
	}
	return nil
}

// receive handles a message of a peer. If it is new, its encoded form raw is passed on unchanged.
func (s *State) receive(m wire.Message, raw []byte) {
	switch m := m.(type) {
	case *wire.Leave:
		if forward := s.leaveIntent(m.Node, m.LTime, m.Prune); forward {
			s.emit(Broadcast{Queue: QueueIntent, Msg: raw, Intent: m})
		}
	case *wire.Join:
		if forward := s.joinIntent(m.Node, m.LTime); forward {
			s.emit(Broadcast{Queue: QueueIntent, Msg: raw, Intent: m})
		}
	case *wire.UserEvent:
		if held := s.holdEarly(m, raw); held {
			return // it is handled after the first exchange of state
		}
		if forward := s.userEvent(m, false /* replayed */); forward {
			s.emit(Broadcast{Queue: QueueEvent, Msg: raw})
		}
	case *wire.Query:
		if forward := s.query(m); forward {
			s.emit(Broadcast{Queue: QueueQuery, Msg: raw})
		}
	case *wire.QueryResponse:
		s.queryResponse(m)
	case *wire.Relay:
		// Another member sends its answer to a query through this agent.
		if len(m.Inner) > 0 {
			s.emit(Send{To: m.DestAddr, Node: m.DestName, Msg: m.Inner})
		}
	}
}

// tick does everything that is due.
func (s *State) tick() {
	s.endQueries()
	s.prunePending()
	s.checkQuarantine()
	if !s.now.Before(s.nextReap) {
		s.nextReap = s.now.Add(s.cfg.ReapInterval)
		s.reap()
		s.askLeaving()
	}
	if !s.now.Before(s.nextReconnect) {
		s.nextReconnect = s.now.Add(s.cfg.ReconnectInterval)
		s.reconnect()
	}
}

// Next returns when the next Tick is due. It may be in the past.
func (s *State) Next(now time.Time) time.Time {
	if s.nextReap.IsZero() {
		return now // the first Step sets the timers
	}

	next := s.nextReap
	if s.nextReconnect.Before(next) {
		next = s.nextReconnect
	}
	for _, q := range s.running {
		if q.deadline.Before(next) {
			next = q.deadline
		}
	}

	for name, due := range s.prunes {
		// If a member is overdue but still leaving, a Tick changes nothing: nodeLeave prunes it.
		m, known := s.members.byName[name]
		waitsForLeave := known && m.pub.Status == view.StatusLeaving && !due.After(now)
		if !waitsForLeave && due.Before(next) {
			next = due
		}
	}
	return s.nextQuarantineCheck(next)
}

// Phase returns the phase of the local agent.
func (s *State) Phase() Phase { return s.phase }

// wallMillis returns the wall clock in Unix milliseconds.
func (s *State) wallMillis() uint64 {
	now := s.now
	if s.cfg.WallClock != nil {
		now = s.cfg.WallClock()
	}
	return uint64(max(now.UnixMilli(), 0))
}

func (s *State) emit(e Effect) { s.out = append(s.out, e) }

func (s *State) emitEvent(e event.Event) { s.emit(Emit{Event: e}) }

func (s *State) logf(level hclog.Level, format string, args ...any) {
	s.emit(Log{Level: level, Text: fmt.Sprintf(format, args...)})
}

func (s *State) count(name, detail string) {
	s.emit(Metric{Name: name, Detail: detail, Value: 1})
}
