// Package suspect tests whether the servers of suspected members answer this host. Package decide
// names these servers, and decides which of them are bypassed. Without a suspicion, nothing runs.
package suspect

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
)

const (
	// A server is silent after minWait plus roundTrips times the duration of a connection to its
	// peers. The agent cannot supply that duration: it measures only probes that are answered in time.
	minWait    = 50 * time.Millisecond
	roundTrips = 2
	// A reload closes the idle connections of all clients, and fails some of their requests. So before
	// a bypass that needs one, the server must still be silent after reloadPatience. With the probe
	// that has failed, that outlasts a stall of 1.2 s.
	reloadPatience = 600 * time.Millisecond
	// A distant or stalling host is suspected again and again. So stallPatience applies for slowMemory
	// after each test that a server has not answered at once.
	stallPatience = 2 * time.Second
	slowMemory    = time.Minute
	// retryInterval is the shortest time between two attempts to connect to a silent server.
	retryInterval = time.Second
	// maxTests limits the sockets after a large failure. Further servers wait for their removal.
	maxTests = 256
)

// Tests runs one test for each address. Safe for concurrent use.
type Tests struct {
	answers func(context.Context, netip.AddrPort) bool
	changed func()
	running sync.WaitGroup

	mu    sync.Mutex
	tests map[netip.AddrPort]*test
	slow  map[netip.AddrPort]time.Time // when each server was last slow or silent
}

type test struct {
	cancel context.CancelFunc
	silent bool // guarded by Tests.mu
}

// New returns tests that connect with answers. That function returns false if no host has accepted
// or refused the connection within its time limit. changed is called when Unanswered changes.
func New(answers func(context.Context, netip.AddrPort) bool, changed func()) *Tests {
	return &Tests{
		answers: answers,
		changed: changed,
		tests:   map[netip.AddrPort]*test{},
		slow:    map[netip.AddrPort]time.Time{},
	}
}

// Follow starts the tests of the statuses that have not run yet, and ends all others.
func (t *Tests) Follow(statuses []decide.Status) {
	t.mu.Lock()
	defer t.mu.Unlock()

	maps.DeleteFunc(t.slow, func(_ netip.AddrPort, at time.Time) bool { return time.Since(at) > slowMemory })
	wanted := map[netip.AddrPort]bool{}
	for i := range statuses {
		for _, order := range statuses[i].Tests {
			wanted[order.Addr] = true
			if t.tests[order.Addr] == nil && len(order.Peers) > 0 && len(t.tests) < maxTests {
				t.start(order)
			}
		}
	}

	for addr, test := range t.tests {
		if !wanted[addr] {
			test.cancel()
			delete(t.tests, addr)
		}
	}
}

// Stop ends all tests, and waits for them.
func (t *Tests) Stop() {
	t.Follow(nil)
	t.running.Wait()
}

// Unanswered returns decide.View.Unanswered.
func (t *Tests) Unanswered() map[netip.AddrPort]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	silent := make(map[netip.AddrPort]bool, len(t.tests))
	for addr, test := range t.tests {
		silent[addr] = test.silent
	}
	return silent
}

// start begins a test. The caller holds mu.
func (t *Tests) start(order decide.PortTest) {
	ctx, cancel := context.WithCancel(context.Background())
	own := &test{cancel: cancel}
	t.tests[order.Addr] = own
	var patience time.Duration
	if _, wasSlow := t.slow[order.Addr]; wasSlow {
		patience = stallPatience
	} else if order.Reloads {
		patience = reloadPatience
	}

	t.running.Go(func() {
		began := time.Now()
		t.awaitAnswer(ctx, order.Addr)
		if time.Since(began) > minWait {
			t.noteSlow(order.Addr)
		}
		cancel()
	})
	t.running.Go(func() {
		if !sleepUntil(ctx, time.Now().Add(patience)) {
			return
		}
		if patience > 0 { // the first attempt may not repeat its packet for a second
			t.running.Go(func() {
				if t.answers(ctx, order.Addr) {
					cancel()
				}
			})
		}
		if t.outwaitPeers(ctx, order.Peers) {
			t.setSilent(own, true)
			<-ctx.Done()
			t.setSilent(own, false)
		}
	})
}

// awaitAnswer connects to a server until it answers, or ctx ends.
func (t *Tests) awaitAnswer(ctx context.Context, addr netip.AddrPort) {
	for {
		began := time.Now()
		if t.answers(ctx, addr) || !sleepUntil(ctx, began.Add(retryInterval)) {
			return
		}
	}
}

// outwaitPeers connects to the peers of a server. It returns true when the server should have
// answered, too, and false if ctx ends before. If no peer answers, the network or an overload of
// all servers is the likely cause, and it waits for ctx.
func (t *Tests) outwaitPeers(ctx context.Context, peers []netip.AddrPort) bool {
	began := time.Now()
	answered := make(chan struct{}, len(peers))
	for _, peer := range peers {
		t.running.Go(func() {
			if t.answers(ctx, peer) {
				answered <- struct{}{}
			}
		})
	}

	select {
	case <-answered:
		return sleepUntil(ctx, began.Add(minWait+roundTrips*time.Since(began)))
	case <-ctx.Done():
		return false
	}
}

func (t *Tests) noteSlow(addr netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slow[addr] = time.Now()
}

func (t *Tests) setSilent(own *test, silent bool) {
	t.mu.Lock()
	own.silent = silent
	t.mu.Unlock()
	t.changed()
}

// sleepUntil returns false if ctx ends first.
func sleepUntil(ctx context.Context, due time.Time) bool {
	select {
	case <-time.After(time.Until(due)):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
