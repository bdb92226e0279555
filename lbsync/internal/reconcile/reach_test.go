package reconcile

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/probe"
)

// It is not parallel: a process that another test starts can keep the closed listener open for a moment.
func TestServerMustAcceptConnectionsAsBefore(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddrPort(listener.Addr().String())
	l := &Loop{questions: map[uint64]*question{}, accepted: map[[2]string]time.Time{}, prober: probe.New(probe.Dial)}
	await := func(id uint64, server string, serving bool, done func(verdict) bool) {
		t.Helper()
		for until := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			l.mu.Lock()
			v := l.testConnections(l.question(id, time.Now()), "web", []pool.Server{{Name: server, Addr: addr.Addr(), Port: addr.Port()}}, serving)
			ok := done(v)
			if l.mu.Unlock(); ok {
				return
			}
			if time.Now().After(until) {
				t.Fatalf("question %d: got %+v", id, v)
			}
		}
	}
	passes := func(v verdict) bool { return v.waits == "" }
	await(1, "a", false, func(v verdict) bool { return passes(v) && len(l.accepted) == 1 })
	await(2, "a", true, passes)
	listener.Close()
	await(3, "a", true, func(v verdict) bool { return strings.Contains(v.waits, "a no longer accepts connections") })
	await(4, "udp", true, passes)

	// The connection counts only for its service, and for a limited time.
	l.mu.Lock()
	defer l.mu.Unlock()
	a := []pool.Server{{Name: "a", Addr: addr.Addr(), Port: addr.Port()}}
	if v := l.testConnections(l.question(5, time.Now()), "dns", a, true); !passes(v) {
		t.Errorf("another service: %+v", v)
	}
	for key := range l.accepted {
		l.accepted[key] = time.Now().Add(-acceptedLife - time.Second)
	}
	if v := l.testConnections(l.question(6, time.Now()), "web", a, true); !passes(v) {
		t.Errorf("much later: %+v", v)
	}
}
