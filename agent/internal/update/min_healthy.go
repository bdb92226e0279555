package update

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// The view is too slow for taking turns: agents that begin together all see each other serve.
// So an update claims its instances with a ticket from a Lamport clock, and then asks the agents of
// other instances, as in the algorithm of Ricart and Agrawala. They count only instances without an
// earlier claim, and their later claims get higher tickets. Thus the update with the highest ticket
// has counted instances that no other update takes.

const (
	granted   = 0       // the ticket of an update that no longer waits
	maxTicket = 1 << 52 // higher ones are invalid
	askAtOnce = 8       // members
	turnPause = 50 * time.Millisecond
)

// servingQuestion asks an agent how many of its instances stay in traffic during an update.
type servingQuestion struct {
	Service string `json:"service"` // name
	Ticket  uint64 `json:"ticket"`
	// IDs, unless empty, limits the question to these instances.
	IDs []string `json:"ids,omitempty"`
}

type servingAnswer struct {
	Serving int `json:"serving"`
}

// claim marks instances as out of traffic for updates with higher tickets, and returns its ticket.
func (up *Updater) claim(ids []string) uint64 {
	up.mu.Lock()
	defer up.mu.Unlock()
	up.clock++
	for _, id := range ids {
		up.claims[id] = up.clock
	}
	return up.clock
}

// grant puts the claim of an update whose turn has come ahead of all other claims.
func (up *Updater) grant(ids []string) {
	up.mu.Lock()
	defer up.mu.Unlock()
	for _, id := range ids {
		up.claims[id] = granted
	}
}

func (up *Updater) unclaim(ids []string) {
	up.mu.Lock()
	defer up.mu.Unlock()
	for _, id := range ids {
		delete(up.claims, id)
	}
}

// Answer is the handler of peer.KindServing. An agent that wants to update its instances asks how
// many instances of this agent will keep serving. An instance does not count if an update here is
// ahead of the asker: it has a lower ticket, or the same ticket and the agent with the lower name.
func (up *Updater) Answer(from string, body []byte, _ int) ([]byte, error) {
	var q servingQuestion
	if err := json.Unmarshal(body, &q); err != nil || q.Ticket > maxTicket {
		return nil, errors.New("invalid question")
	}

	up.mu.Lock()
	defer up.mu.Unlock()
	up.clock = max(up.clock, q.Ticket)

	var a servingAnswer
	for _, s := range up.cfg.Registry.Services() {
		ticket, claimed := up.claims[s.ID]
		ahead := claimed && cmp.Or(cmp.Compare(ticket, q.Ticket), cmp.Compare(up.cfg.Self, from)) <= 0
		asked := s.Name == q.Service && (len(q.IDs) == 0 || slices.Contains(q.IDs, s.ID))
		if asked && usable(s) && !ahead {
			a.Serving++
		}
	}
	return json.Marshal(a)
}

func usable(s registry.Service) bool {
	state, _ := classify(s)
	return state.Usable()
}

// InProgress reports whether an instance is out of traffic only for an update.
func InProgress(c service.Candidate) bool {
	return c.Instance.Updating && c.Node.Status == view.StatusAlive.String()
}

// Withheld reports whether an instance is drained or in maintenance, and not only for an update.
func Withheld(c service.Candidate) bool {
	state, _ := service.Classify(c.Node, c.Instance)
	drained := state == service.StateDraining && c.Instance.Drain && !c.Instance.Updating
	return state == service.StateMaintenance || drained
}

// others counts the other instances of a service.
type others struct {
	serving  int // serve, and stay in traffic
	pending  int // are out for an update that came first, or their agent does not answer
	updating int // those of pending that the view shows in an update
	silent   int // those of pending whose agent does not answer
	withheld int // are drained or in maintenance
	exist    int // in any state
}

// awaitTurn claims the instances, and waits until enough others serve. Each drain begins with it.
func (u *Update) awaitTurn(ctx context.Context) error {
	ticket := u.updater.claim(u.ids)
	u.claimed.Store(true)

	start := time.Now()
	for first := true; ; first = false {
		until, err := u.enough(ctx, ticket, start)
		if err == nil || time.Now().Before(until) {
			if groups, queued := u.checkQueue(ctx, ticket); queued != nil {
				u.waitEnd = time.Now().Add(u.req.Wait)
				until = start.Add(time.Duration(groups) * *u.req.Queue)
				err = queued
			}
		}
		if err != nil && time.Now().Before(until) {
			if first {
				u.report("waiting, because %v", err)
			}
			u.reportWait(WaitTurn, err.Error())
			delay := max(pause(start), turnPause)
			if u.pauseForTurn(ctx, min(delay, time.Until(until))) != nil {
				return err
			}
			continue
		}

		// The wait is over. Force accepts a shortage, unless the request has its own minimum.
		if u.req.MinHealthy == 0 {
			err = u.tolerate(err)
		}
		if err == nil {
			u.updater.grant(u.ids)
		}
		return err
	}
}

// enough returns an error if too few other instances serve. until is then the time up to which the
// caller may wait for them, or zero if waiting cannot help. start is when that wait began.
func (u *Update) enough(ctx context.Context, ticket uint64, start time.Time) (until time.Time, err error) {
	isolated := u.updater.cfg.View.Load().Confidence.Distrust() != ""
	for _, s := range u.services() {
		// A service needs other instances if it has a minimum, or if its updates take turns. An agent
		// that does not trust its view takes no turns.
		required := u.minimum(s.Name)
		turns := slices.Contains(u.req.TakeTurns, s.Name) && !isolated
		needsOthers := required > 0 || turns
		if !usable(s) || !needsOthers {
			continue
		}

		wanted := max(required, 1)
		n := u.countOthers(ctx, servingQuestion{Service: s.Name, Ticket: ticket}, nil, wanted)
		switch {
		case n.serving >= wanted:
			// The service as a whole has enough instances.
		case u.req.MinHealthy > 0:
			// The request has its own minimum. Waiting can only help if that many instances exist.
			if n.exist >= wanted {
				until = u.waitEnd
			}
			return until, fmt.Errorf("%w: %d of %d other instances of %s are healthy and not being updated, and the minimum is %d",
				ErrTooFew, n.serving, n.exist, s.Name, wanted)
		case n.pending > 0:
			why := fmt.Sprintf("the other instances of %s are being updated, or do not answer", s.Name)
			return u.waitEnd, &ShortageError{Service: s.Name, why: why}
		case required > 0:
			// No other instance serves or is being updated. Wait briefly, in case one has just
			// returned, and the view does not show that yet.
			why := fmt.Sprintf("no other instance of %s serves", s.Name)
			return start.Add(shortageTime), &ShortageError{Service: s.Name, why: why}
		default:
			// The request only takes turns, and there is no other update to wait for.
		}

		if until, err = u.enoughInParts(ctx, s, ticket, start); err != nil {
			return until, err
		}
	}
	return until, nil
}

// enoughInParts keeps an update from emptying a backend of a load balancer that uses only a part of
// a service, such as the instances with one tag. It checks each such backend that has the instance
// s. Its results are as for the method enough.
//
// The update may proceed if s is the only server of the backend, or if the other servers are
// standbys. A drain by an operator is not checked.
func (u *Update) enoughInParts(
	ctx context.Context, s registry.Service, ticket uint64, start time.Time,
) (until time.Time, err error) {
	cfg := u.updater.cfg
	self, listed := cfg.View.Load().Member(cfg.Self)
	byOperator := u.before == nil
	if cfg.Parts == nil || !listed || byOperator {
		return until, nil
	}

	for _, part := range cfg.Parts(s.Name) {
		if !part.Has(service.Candidate{Node: self.Node(view.Mark{}), Instance: s.Instance}) {
			continue
		}

		awaited := slices.Contains(u.awaited, part.Name) // an earlier call has waited for this backend
		n := u.countOthers(ctx, servingQuestion{Service: s.Name, Ticket: ticket}, &part, 1)
		switch {
		case n.serving > 0:
			// The backend keeps a server.
		case n.pending > 0:
			if !awaited {
				u.awaited = append(u.awaited, part.Name)
			}
			why := fmt.Sprintf("the other instances of %s are being updated, or do not answer", part.Name)
			return u.waitEnd, &ShortageError{Service: s.Name, why: why}
		case u.minimum(s.Name) > 0 && (awaited || n.withheld > 0):
			// The others are not just standbys: one has not returned from its update, or an
			// operator has taken it out of traffic.
			why := fmt.Sprintf("no other instance of %s serves", part.Name)
			return start.Add(shortageTime), &ShortageError{Service: s.Name, why: why}
		}
	}
	return until, nil
}

// countOthers counts the instances that are not part of this update: in one backend, or in the
// whole service if part is nil. It begins with the view, and then asks the agents of the instances
// until the wanted number is known to serve.
func (u *Update) countOthers(ctx context.Context, q servingQuestion, part *balancer.Part, wanted int) (n others) {
	cfg := u.updater.cfg
	snap := cfg.View.Load()

	listed := map[string][]string{} // IDs of usable registered instances, by member
	for _, c := range snap.Candidates(service.Selector{Name: q.Service}) {
		own := c.Node.Name == cfg.Self && slices.Contains(u.ids, c.Instance.ID)
		if own || (part != nil && !part.Has(c)) {
			continue
		}
		n.exist++
		m, _ := snap.Node(c.Node.Name)
		state, _ := service.Classify(c.Node, c.Instance)
		switch {
		case InProgress(c):
			n.pending++
			n.updating++
		case Withheld(c):
			n.withheld++
		case !state.Usable():
			// The instance does not serve, and no end of an update will change that.
		case m.External == nil && slices.ContainsFunc(m.Registered, c.Instance.Equal):
			// An update may have just claimed it, so it is pending until its agent has answered.
			listed[m.Name] = append(listed[m.Name], c.Instance.ID)
			n.pending++
		default: // external instances and those of tags have no updates
			n.serving++
		}
	}
	if n.serving >= wanted {
		return n
	}

	// Ask the agents. Each instance that its agent confirms moves from pending to serving.
	members := slices.Collect(maps.Keys(listed)) // the random order spreads the load
	confirmed := make([]int, len(members))
	answered := make([]bool, len(members))
	survey := peer.Survey{
		AtOnce: askAtOnce,
		Enough: func(i int) bool {
			n.serving += confirmed[i]
			n.pending -= confirmed[i]
			if !answered[i] {
				n.silent += len(listed[members[i]])
			}
			return n.serving >= wanted
		},
	}
	peer.AskAll(ctx, members, survey, func(ctx context.Context, i int, member string) bool {
		q := q
		if part != nil {
			q.IDs = listed[member]
		}
		confirmed[i], answered[i] = u.updater.askServing(ctx, member, q, len(listed[member]))
		return true
	})
	return n
}

// askServing returns how many of the listed instances of a member stay in traffic.
func (up *Updater) askServing(
	ctx context.Context, member string, q servingQuestion, listed int,
) (serving int, answered bool) {
	body, _ := json.Marshal(q)
	reply, err := up.cfg.Call(ctx, member, peer.KindServing, body, peer.Options{Wait: 100 * time.Millisecond})
	if peer.Unsupported(err) { // no update takes its instances out of traffic
		return listed, true
	}
	var a servingAnswer
	if err != nil || json.Unmarshal(reply.Body, &a) != nil {
		return 0, false
	}
	return min(max(a.Serving, 0), listed), true
}
