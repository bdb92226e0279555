package agent

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// slowLink is an endpoint whose inbound connections share a rate.
type slowLink struct {
	*simnet.Endpoint
	streams chan net.Conn
	kbit    int

	mu   sync.Mutex
	free time.Time
}

func (l *slowLink) StreamCh() <-chan net.Conn { return l.streams }

// reserve returns the time until n further bytes have passed.
func (l *slowLink) reserve(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(0, time.Until(l.free)) + time.Duration(8*n)*time.Millisecond/time.Duration(l.kbit)
	l.free = time.Now().Add(wait)
	return wait
}

type slowConn struct {
	net.Conn
	link *slowLink
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 1400)])
	time.Sleep(c.link.reserve(n))
	return n, err
}

// The first slowAgent agents have slowInstances each, besides web.
const slowAgent, slowInstances = 3, 100

// startSlow starts the agent slowAgent behind a slow link.
func (b *bubble) startSlow(kbit int, seeds ...string) *Agent {
	b.T.Helper()
	cfg := DefaultConfig()
	cfg.NodeName, cfg.Bind, cfg.LogLevel, cfg.RetryJoin = nthName(slowAgent), nthAddr(slowAgent).String(), "ERR", seeds
	a, err := New(cfg, Options{})
	if err != nil {
		b.T.Fatal(err)
	}
	link := &slowLink{streams: make(chan net.Conn, 128), kbit: kbit}
	if link.Endpoint, err = b.Net.Listen(nthAddr(slowAgent)); err != nil {
		b.T.Fatal(err)
	}
	if err := a.Start(host.With(b.T.Context(), host.Host{Transport: link, Sockets: new(simnet.Loopback)})); err != nil {
		b.T.Fatal(err)
	}
	go func() {
		for {
			select {
			case conn := <-link.Endpoint.StreamCh():
				link.streams <- slowConn{conn, link}
			case <-a.Done():
				return
			}
		}
	}()
	b.Agents[cfg.NodeName] = a
	return a
}

// fillStore registers the instances, and writes 2.5 MB that cannot be compressed.
func (b *bubble) fillStore() {
	b.T.Helper()
	value := make([]byte, 400_000)
	_, _ = rand.Read(value)
	b.write(nthName(0), "large", string(value))
	for i := range slowAgent * slowInstances {
		b.write(nthName(0), fmt.Sprint("key", i), string(value[i*1000:][:7000]))
		if err := b.register(i%slowAgent, fmt.Sprintf(`{"name": "app", "id": "app-%d"}`, i)); err != nil {
			b.T.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(10 * time.Second)
}

func (b *bubble) cutSlowLink(cut bool) {
	b.Net.Drop(func(from, to netip.AddrPort) bool {
		return cut && (from == nthAddr(slowAgent) || to == nthAddr(slowAgent))
	})
}

// awaitTransfer waits until the slow agent is ready with all entries. Meanwhile, it may be ready
// without instances of live members for at most grace, and the other agents must stay ready.
func (b *bubble) awaitTransfer(grace, limit time.Duration) {
	b.T.Helper()
	const step = 100 * time.Millisecond
	var wrong time.Duration
	want := b.entries(nthName(0))
	took := harness.Within(b.T, limit, step, func() error {
		for i := range slowAgent {
			if why := b.nth(i).View().Load().Confidence.Unready(); why != "" {
				b.T.Fatalf("agent %d %s", i, why)
			}
		}
		snap := b.nth(slowAgent).View().Load()
		if why := snap.Confidence.Unready(); why != "" {
			return fmt.Errorf("the agent %s", why)
		}
		for _, m := range snap.Members {
			if m.Name != snap.Local && m.Status == view.StatusAlive && len(m.Registered) <= slowInstances {
				wrong += step
				return fmt.Errorf("%s has %d instances", m.Name, len(m.Registered))
			}
		}
		if n := b.nth(slowAgent).kv.Stats().Size; n < len(want) || b.entries(snap.Local) != want {
			return fmt.Errorf("the store has %d bytes", n)
		}
		return nil
	})
	if b.T.Logf("the transfer took %v", took); wrong > grace {
		b.T.Errorf("the agent was ready for %v with a part of the instances", wrong)
	}
}

// A rebuilt seed is ready alone, and then its cluster finds it.
func TestFounderIsNotReadyDuringTransfer(t *testing.T) {
	withServices(t, slowAgent, nil, func(t *testing.T, b *bubble) {
		b.fillStore()
		b.startSlow(1000)
		time.Sleep(time.Second)
		if _, err := b.nth(0).Join(t.Context(), []string{nthAddr(slowAgent).String()}, false); err != nil {
			t.Fatal(err)
		}
		b.awaitTransfer(1500*time.Millisecond, time.Minute)
	})
}

func TestInterruptedTransferIsNotComplete(t *testing.T) {
	withServices(t, slowAgent, nil, func(t *testing.T, b *bubble) {
		b.fillStore()
		a := b.startSlow(1000, nthAddr(0).String())
		time.Sleep(8 * time.Second)
		b.cutSlowLink(true)
		time.Sleep(3 * time.Minute)
		eachRevision(a, func(snap *view.Snapshot) {
			m, _ := snap.Member(nthName(0))
			if snap.Confidence.Synced && m.Status == view.StatusAlive && len(m.Registered) <= slowInstances {
				t.Errorf("the agent answers with %d instances", len(m.Registered))
			}
		})
		b.cutSlowLink(false)
		b.awaitTransfer(0, 2*time.Minute)
	})
}

func TestNewAgentBehindSlowLink(t *testing.T) {
	withServices(t, slowAgent, nil, func(_ *testing.T, b *bubble) {
		b.fillStore()
		b.startSlow(256, nthAddr(0).String())
		b.awaitTransfer(0, 100*time.Second) // the bytes need 80 s
	})
}

func TestReturnBehindSlowLink(t *testing.T) {
	withServices(t, slowAgent, nil, func(_ *testing.T, b *bubble) {
		b.write(nthName(0), "first", "1")
		b.startSlow(256, nthAddr(0).String())
		time.Sleep(10 * time.Second)
		b.cutSlowLink(true)
		b.fillStore()
		b.cutSlowLink(false)
		b.awaitTransfer(35*time.Second, 150*time.Second)
	})
}
