// Package permit limits how many load balancers of a group reload at the same time. They agree
// by gossip queries, without a server or a leader.
//
// It uses the algorithm of Ricart and Agrawala for K permits. A target that needs to reload
// takes a ticket number from a Lamport clock and asks all others. Each of them answers how many
// of its targets are reloading, or wait with a lower ticket. If the sum is lower than K, the
// target may reload. Otherwise it asks again later with the same ticket. Thus K+1 targets never
// reload together, as long as queries and answers arrive.
//
// If a process has answered before and does not answer now, it counts as reloading for three
// queries, each with twice the time to answer. Then it is forgotten. If only missing answers or
// an unreachable agent prevent a reload, the target waits for the configured patience. After
// that it reloads, or continues to wait (on_silence).
package permit

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

const (
	answerTimeout   = 500 * time.Millisecond // time for answers; doubled for each missing answer
	minPause        = 500 * time.Millisecond // first pause between questions; doubled for each further one
	maxPause        = 2 * time.Second        // longest pause between questions
	requestLifetime = 15 * time.Second       // a request ends if it is not renewed
	maxMisses       = 3                      // missing answers until a process is forgotten
	maxClock        = 1 << 62                // higher values are invalid
	retry           = 2 * time.Second        // between attempts to serve
)

// Messenger sends queries to every other gossip-lbsync; source.Peers implements it.
type Messenger interface {
	Ask(ctx context.Context, question []byte, within time.Duration) ([][]byte, error)
	Serve(ctx context.Context, answer func(question []byte) []byte) error
}

// question and answer are the messages. The keys are short, because a query is limited to about
// 1 KiB.
type question struct {
	Group  string `json:"g"`
	ID     string `json:"i"` // of the asking process
	Name   string `json:"n"` // of the target, to order equal tickets
	Ticket uint64 `json:"t"`
}

type answer struct {
	ID    string `json:"i"`
	Ahead int    `json:"a"` // targets that reload or have a lower ticket
	Clock uint64 `json:"c"`
}

// Permits requests permits for the targets of this process. Its methods may be called from any
// goroutine. It outlasts a reload of the configuration, because a target may still hold a permit.
// If that reload waited for the release instead, one slow restart would stop all other targets.
type Permits struct {
	log *slog.Logger
	id  string

	mu         sync.Mutex
	peers      Messenger
	configured []string          // names of the groups
	groups     map[string]*group // also those of earlier configurations
	disconnect func()            // ends the present connection of Run
	outdated   bool              // that connection is from before Configure
}

// group is the state of a group in this process.
type group struct {
	clock    uint64
	requests map[string]*request // by target
	misses   map[string]int      // number of missing answers, by process
}

// request is a target that reloads or waits.
type request struct {
	ticket      uint64
	reloading   bool // the target has the permit
	renewed     time.Time
	tries       int       // how often it had to wait
	silentSince time.Time // since when only missing answers prevent the reload; zero if others do
}

// New returns Permits for the groups. Call Run to answer others. The logger is optional.
func New(peers Messenger, groups []string, log *slog.Logger) *Permits {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	p := &Permits{
		log:        log,
		id:         strconv.FormatUint(rand.Uint64(), 36),
		groups:     map[string]*group{},
		disconnect: func() {},
	}
	p.Configure(peers, groups)
	return p
}

// Configure replaces the messenger and the groups. Requests and permits stay valid.
func (p *Permits) Configure(peers Messenger, groups []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peers = peers
	p.configured = groups
	for _, name := range groups {
		if p.groups[name] == nil {
			p.groups[name] = &group{requests: map[string]*request{}, misses: map[string]int{}}
		}
	}

	p.outdated = true
	p.dropOutdatedConnection()
}

// dropOutdatedConnection makes Run connect with the present configuration, unless a target holds a
// permit: a process that asks between two connections would not learn of it. The caller holds mu.
func (p *Permits) dropOutdatedConnection() {
	if p.outdated && !p.holdsPermit() {
		p.outdated = false
		p.disconnect()
	}
}

// holdsPermit reports whether a target of any group reloads. The caller holds mu.
func (p *Permits) holdsPermit() bool {
	for _, g := range p.groups {
		if g.holdsPermit() {
			return true
		}
	}
	return false
}

// Run answers others until ctx ends. Without groups, it does not connect.
func (p *Permits) Run(ctx context.Context) {
	for ctx.Err() == nil {
		p.serve(ctx)
	}
}

// serve answers others over one connection. After a failure, it pauses before it returns.
func (p *Permits) serve(ctx context.Context) {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()

	p.mu.Lock()
	p.disconnect = disconnect
	peers := p.peers
	inGroup := len(p.configured) > 0 || p.holdsPermit()
	p.mu.Unlock()
	if !inGroup {
		<-ctx.Done()
		return
	}

	err := peers.Serve(ctx, p.answer)
	if ctx.Err() != nil {
		return
	}
	p.log.Debug("cannot answer other load balancers", "error", err)
	select {
	case <-ctx.Done():
	case <-time.After(retry):
	}
}

// Acquire requests a permit to reload. If the error is a *reload.WaitError, call it again at the time
// Again; otherwise the request ends. Call release after the reload.
func (p *Permits) Acquire(ctx context.Context, cfg config.Group, target string) (release func(), err error) {
	q := p.request(cfg.Name, target)
	data, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	replies, askErr := p.messenger().Ask(ctx, data, p.answerTimeout(cfg.Name))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return p.decide(cfg, q, replies, askErr)
}

func (p *Permits) messenger() Messenger {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peers
}

// request creates or renews the request of a target.
func (p *Permits) request(name, target string) question {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[name]
	req := g.requests[target]
	if req == nil || time.Since(req.renewed) > requestLifetime {
		g.clock++
		req = &request{ticket: g.clock}
		g.requests[target] = req
	}
	req.renewed = time.Now()
	return question{name, p.id, target, req.ticket}
}

// answerTimeout returns how long to wait for answers. A process that did not answer may only be
// slow, and gets more time.
func (p *Permits) answerTimeout(name string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	silences := 0
	for _, n := range p.groups[name].misses {
		silences = max(silences, n)
	}
	return answerTimeout << silences
}

// decide determines whether a target may reload, so that at most at_once targets of its group do so
// at a time. q is the question that was sent to the other gossip-lbsync processes, and replies are
// their answers; askErr is set if it could not be sent. If the target may reload, decide returns the
// function that releases the permit. Otherwise it returns a *reload.WaitError.
func (p *Permits) decide(cfg config.Group, q question, replies [][]byte, askErr error) (func(), error) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[q.Group]
	req := g.requests[q.Name]

	// Count the targets that are ahead in the queue, in this process and in the others: they are
	// reloading, or wait with a lower ticket number.
	aheadHere := g.ahead(q, p.id, now)
	aheadElsewhere, answered := g.readReplies(replies, p.id)
	ahead := aheadHere + aheadElsewhere
	silent := 0
	if askErr == nil {
		silent = g.countSilent(answered)
	}

	// wait tells the caller to ask again after a pause that doubles with each try.
	wait := func(why string) (func(), error) {
		pause := min(minPause<<min(req.tries, 10), maxPause)
		req.tries++
		return nil, &reload.WaitError{Why: why, Again: now.Add(pause - rand.N(pause/4))}
	}
	if ahead >= cfg.AtOnce {
		req.silentSince = time.Time{}
		return wait(fmt.Sprintf("%d reload or are ahead (at_once is %d)", ahead, cfg.AtOnce))
	}

	// Processes that do not answer may be reloading. Wait for them until patience is over, or for
	// ever with on_silence = "wait".
	if askErr != nil || ahead+silent >= cfg.AtOnce {
		if req.silentSince.IsZero() {
			req.silentSince = now
		}
		why := fmt.Sprintf("%d may reload, but do not answer", silent)
		if askErr != nil {
			why = "cannot ask them: " + askErr.Error()
		}
		if cfg.OnSilence == "wait" || now.Before(req.silentSince.Add(cfg.Patience)) {
			return wait(why)
		}
		p.log.Warn("reloading without a permit, because the wait has exceeded the patience setting", "target", q.Name, "group", q.Group, "reason", why)
	}

	req.reloading = true
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if g.requests[q.Name] == req {
			delete(g.requests, q.Name)
		}
		p.dropOutdatedConnection()
	}), nil
}

// holdsPermit reports whether a target of this process reloads.
func (g *group) holdsPermit() bool {
	for _, req := range g.requests {
		if req.reloading {
			return true
		}
	}
	return false
}

// readReplies returns how many targets are ahead in other processes, and the IDs of the processes
// that have answered. It advances the clock of the group to the highest one in the replies.
func (g *group) readReplies(replies [][]byte, ownID string) (ahead int, answered map[string]bool) {
	answered = map[string]bool{}
	for _, data := range replies {
		var a answer
		if err := json.Unmarshal(data, &a); err != nil {
			continue
		}
		valid := a.ID != "" && a.Ahead >= 0 && a.Clock <= maxClock
		if !valid || a.ID == ownID || answered[a.ID] {
			continue
		}
		answered[a.ID] = true
		ahead += a.Ahead
		g.clock = max(g.clock, a.Clock)
	}
	return ahead, answered
}

// countSilent counts the processes that answered before and do not answer now, and forgets those
// with too many missing answers.
func (g *group) countSilent(answered map[string]bool) (silent int) {
	for id := range answered {
		g.misses[id] = 0
	}
	for id := range g.misses {
		if answered[id] {
			continue
		}
		g.misses[id]++
		if g.misses[id] > maxMisses {
			delete(g.misses, id)
			continue
		}
		silent++
	}
	return silent
}

// ahead counts the requests of this process, which has the given id, that are ahead of a question.
// It also deletes the requests that were not renewed.
func (g *group) ahead(q question, id string, now time.Time) (n int) {
	for name, req := range g.requests {
		order := cmp.Or(cmp.Compare(req.ticket, q.Ticket), cmp.Compare(id, q.ID), cmp.Compare(name, q.Name))
		switch {
		case q.ID == id && q.Name == name:
			// A request is not ahead of itself.
		case req.reloading:
			n++
		case now.Sub(req.renewed) > requestLifetime:
			delete(g.requests, name)
		case order < 0:
			n++
		}
	}
	return n
}

// answer answers a question of another process.
func (p *Permits) answer(data []byte) []byte {
	var q question
	if err := json.Unmarshal(data, &q); err != nil {
		return nil
	}
	if q.ID == p.id || q.ID == "" || q.Ticket > maxClock {
		return nil
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[q.Group]
	inGroup := g != nil && (slices.Contains(p.configured, q.Group) || g.holdsPermit())
	if !inGroup {
		return nil
	}
	g.clock = max(g.clock, q.Ticket)
	reply, err := json.Marshal(answer{p.id, g.ahead(q, p.id, time.Now()), g.clock})
	if err != nil {
		return nil
	}
	return reply
}
