package reconcile

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
)

// This file finds out whether the removed servers of failed members still answer. Package decide
// names these servers, and decides when their sessions are closed.

const silencePause = 5 * time.Second // between two attempts to connect to a server

// silentAddresses returns the addresses that have not answered their latest attempt. The caller
// holds mu.
func (l *Loop) silentAddresses() map[netip.AddrPort]bool {
	silent := make(map[netip.AddrPort]bool, len(l.silenceDials))
	for addr, d := range l.silenceDials {
		silent[addr] = unanswered(d.err)
	}
	return silent
}

// dialRetired starts the attempts that are due, and forgets the addresses that no service names any
// more. It returns when the next attempt is due; zero means never. The caller holds mu.
func (l *Loop) dialRetired(statuses []decide.Status) (next time.Time) {
	var named []netip.AddrPort
	for _, st := range statuses {
		named = append(named, st.Dial...)
	}
	maps.DeleteFunc(l.silenceDials, func(addr netip.AddrPort, _ *dial) bool { return !slices.Contains(named, addr) })

	for _, addr := range named {
		d := l.silenceDials[addr]
		if d == nil {
			d = &dial{}
			l.silenceDials[addr] = d
		}
		due := d.ended.Add(silencePause)
		switch {
		case d.running:
			// Its end wakes the loop.
		case time.Now().Before(due):
			next = decide.Earlier(next, due)
		default:
			d.running = true
			go l.redial(addr, d)
		}
	}
	return next
}

// redial replaces d by the result of a new attempt.
func (l *Loop) redial(addr netip.AddrPort, d *dial) {
	err := probePort(context.Background(), addr.String())
	l.mu.Lock()
	*d = dial{ended: time.Now(), err: err}
	l.mu.Unlock()
	l.wake()
}
