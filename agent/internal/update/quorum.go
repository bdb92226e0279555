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
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/service"
)

// The view is too slow for Request.MinHealthy: agents that begin together all see each other serve.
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

type servingQuestion struct {
	Service string `json:"service"` // name
	Ticket  uint64 `json:"ticket"`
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

// Answer is the handler of peer.KindServing.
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
		if s.Name == q.Service && usable(s) && !ahead {
			a.Serving++
		}
	}
	return json.Marshal(a)
}

func usable(s registry.Service) bool {
	state, _ := classify(s)
	return state.Usable()
}

// awaitTurn waits until enough other instances serve.
func (u *Update) awaitTurn(ctx context.Context) error {
	ticket, deadline := u.updater.claim(u.ids), u.waitEnd
	for start, first := time.Now(), true; ; first = false {
		possible, err := u.enough(ctx, ticket)
		if err == nil {
			u.updater.grant(u.ids)
			return nil
		}
		if !possible || !time.Now().Before(deadline) {
			return err
		}
		if first {
			u.report("waiting, because %v", err)
		}
		if life.Sleep(ctx, min(max(pause(start), turnPause), time.Until(deadline))) != nil {
			return err
		}
	}
}

// enough returns an error if too few other instances serve. possible is false if too few exist.
func (u *Update) enough(ctx context.Context, ticket uint64) (possible bool, err error) {
	for _, s := range u.services() {
		if !usable(s) || u.req.MinHealthy == 0 {
			continue
		}
		serving, exist := u.countOthers(ctx, servingQuestion{s.Name, ticket})
		if serving < u.req.MinHealthy {
			return exist >= u.req.MinHealthy, fmt.Errorf("%w: %d of %d other instances of %s are healthy and not being updated, and the minimum is %d",
				ErrTooFew, serving, exist, s.Name, u.req.MinHealthy)
		}
	}
	return true, nil
}

// countOthers counts the other instances that serve, until it has found enough, and those that exist.
func (u *Update) countOthers(ctx context.Context, q servingQuestion) (serving, exist int) {
	cfg := u.updater.cfg
	snap := cfg.View.Load()
	listed := map[string]int{} // usable registered instances, by member
	for _, c := range snap.Candidates(service.Selector{Name: q.Service}) {
		if c.Node.Name == cfg.Self && slices.Contains(u.ids, c.Instance.ID) {
			continue
		}
		exist++
		m, _ := snap.Node(c.Node.Name)
		switch state, _ := service.Classify(c.Node, c.Instance); {
		case !state.Usable():
		case m.External == nil && slices.ContainsFunc(m.Registered, c.Instance.Equal):
			listed[m.Name]++
		default: // external instances and those of tags have no updates
			serving++
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unasked := slices.Collect(maps.Keys(listed)) // the random order spreads the load
	answers := make(chan int, len(unasked))
	for open := 0; serving < u.req.MinHealthy && open+len(unasked) > 0; open-- {
		for ; open < askAtOnce && len(unasked) > 0; open, unasked = open+1, unasked[1:] {
			member := unasked[0]
			go func() { answers <- u.updater.askServing(ctx, member, q, listed[member]) }()
		}
		serving += <-answers
	}
	return serving, exist
}

// askServing returns how many of the listed instances of a member stay in traffic.
func (up *Updater) askServing(ctx context.Context, member string, q servingQuestion, listed int) int {
	body, _ := json.Marshal(q)
	reply, err := up.cfg.Call(ctx, member, peer.KindServing, body, peer.Options{Wait: 100 * time.Millisecond})
	if errors.Is(err, peer.ErrUnknownKind) { // earlier releases have no updates
		return listed
	}
	var a servingAnswer
	if err != nil || json.Unmarshal(reply.Body, &a) != nil {
		return 0
	}
	return min(max(a.Serving, 0), listed)
}
