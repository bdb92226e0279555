// Package probe tests whether the ports of servers answer this host. It knows only addresses, so its
// results outlast each change of the services and of the configuration. Its callers decide what a
// result means.
package probe

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"
)

const (
	// AtOnce limits the attempts that run at the same time. Further ones wait.
	AtOnce = 32
	// minPause is the shortest time between two attempts for one address.
	minPause = 100 * time.Millisecond
	// resultLife is how long a result counts. It must be above the longest interval of any caller.
	resultLife = 15 * time.Second
)

// Prober connects to addresses, and remembers the results. Callers that ask for the same address share
// its attempts. Only a call starts an attempt, so nothing must be stopped. Safe for concurrent use.
type Prober struct {
	dial  func(context.Context, netip.AddrPort) error
	slots chan struct{} // has an element for each running attempt

	mu    sync.Mutex
	ports map[netip.AddrPort]*port
	swept time.Time // when the expired ports were last deleted
}

type port struct {
	last    Result
	running chan struct{} // closed at the end of the attempt; nil without one
	notify  func()        // for that end; may be nil
}

func (p *port) expired() bool { return p.running == nil && time.Since(p.last.Ended) > resultLife }

// New returns a prober that connects with a function such as Dial, which must limit its time.
func New(dial func(context.Context, netip.AddrPort) error) *Prober {
	return &Prober{dial: dial, slots: make(chan struct{}, AtOnce), ports: map[netip.AddrPort]*port{}}
}

// Last returns the result for an address, and starts no attempt.
func (p *Prober) Last(addr netip.AddrPort) Result {
	p.mu.Lock()
	defer p.mu.Unlock()
	if port := p.ports[addr]; port != nil && !port.expired() {
		return port.last
	}
	return Result{}
}

// Probe starts an attempt, unless one runs or has begun within the interval. It returns when to call
// it again. While an attempt runs, that time is zero, and notify is called at the end of the attempt.
// notify may be nil; otherwise it replaces the one of an earlier call.
func (p *Prober) Probe(addr netip.AddrPort, interval time.Duration, notify func()) (due time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	port, due := p.startIfDue(addr, interval)
	if port.running != nil && notify != nil {
		port.notify = notify
	}
	return due
}

// Await is Probe, but waits for a running attempt, and returns the result. If ctx ends first, the
// result has only its error.
func (p *Prober) Await(ctx context.Context, addr netip.AddrPort, interval time.Duration) Result {
	if err := ctx.Err(); err != nil {
		return Result{Err: err}
	}
	p.mu.Lock()
	port, _ := p.startIfDue(addr, interval)
	last := port.last
	running := port.running
	p.mu.Unlock()
	if running == nil {
		return last
	}

	select {
	case <-running:
		return p.Last(addr)
	case <-ctx.Done():
		return Result{Err: ctx.Err()}
	}
}

// Answers makes an attempt of its own at once, for a caller that measures its duration. It reports
// whether that gives no reason to take the host for silent.
func (p *Prober) Answers(ctx context.Context, addr netip.AddrPort) bool {
	return !unanswered(p.dial(ctx, addr))
}

// startIfDue returns the port of an address, and the result of Probe. The caller holds mu.
func (p *Prober) startIfDue(addr netip.AddrPort, interval time.Duration) (*port, time.Time) {
	now := time.Now()
	if now.Sub(p.swept) > resultLife {
		maps.DeleteFunc(p.ports, func(_ netip.AddrPort, old *port) bool { return old.expired() })
		p.swept = now
	}

	state := p.ports[addr]
	if state == nil || state.expired() {
		state = &port{}
		p.ports[addr] = state
	}
	if state.running != nil {
		return state, time.Time{}
	}

	due := state.last.Began.Add(interval)
	if pauseEnd := state.last.Ended.Add(minPause); pauseEnd.After(due) {
		due = pauseEnd
	}
	if now.Before(due) {
		return state, due
	}

	state.running = make(chan struct{})
	go p.attempt(addr, state)
	return state, time.Time{}
}

// attempt connects once, and records the result.
func (p *Prober) attempt(addr netip.AddrPort, state *port) {
	p.slots <- struct{}{}
	began := time.Now()
	err := p.dial(context.Background(), addr)
	<-p.slots

	p.mu.Lock()
	state.last = state.last.After(began, time.Now(), err)
	close(state.running)
	state.running = nil
	notify := state.notify
	state.notify = nil
	p.mu.Unlock()

	if notify != nil {
		notify()
	}
}
