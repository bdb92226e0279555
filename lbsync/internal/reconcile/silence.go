package reconcile

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// This file finds out whether the removed servers of failed members still answer. Package decide
// names these servers, and decides when their sessions are closed.

const (
	silencePause   = 5 * time.Second // between two attempts to connect to a server
	silenceTimeout = max(dialTimeout, errno.RefusalWait)
)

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
	err := probePort(addr)
	l.mu.Lock()
	*d = dial{ended: time.Now(), err: err}
	l.mu.Unlock()
	l.wake()
}

// probePort connects to a port, and resets the connection. On Linux, the reset replaces the last
// packet of the handshake, so the server's program sees nothing. MySQL would block this host after
// 100 connections without a login.
func probePort(addr netip.AddrPort) error {
	dialer := net.Dialer{Timeout: silenceTimeout, Control: delayAck}
	conn, err := dialer.Dial("tcp", addr.String())
	if err != nil {
		return err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
	return nil
}

// unanswered reports whether an attempt to connect has reached no host. A host that refuses it also
// resets the sessions that it has lost, and an error of this host says nothing about the server.
func unanswered(err error) bool {
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return true
	}
	return errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}
