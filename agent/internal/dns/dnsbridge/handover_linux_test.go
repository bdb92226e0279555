package dnsbridge

import (
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/agent/internal/view"
)

type neverSynced struct{}

func (neverSynced) Assess([]*view.Member) view.Assessment { return view.Assessment{} }

// nextRun ends a bridge, and returns one with its sockets, another host in its address, and no view yet.
func nextRun(t *testing.T, host string) (next *Bridge, addr string) {
	t.Helper()
	last := newBridge(t, view.NewStore("a"), nil)
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	sockets := last.Release()
	for _, f := range sockets {
		t.Cleanup(func() { _ = f.Close() })
	}
	if err := last.Close(); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(last.Addr())
	store := view.NewStore("a")
	store.SetAssessor(neverSynced{})
	store.Publish([]*view.Member{member("a", "10.0.0.1", view.StatusAlive)})
	return newBridge(t, store, func(cfg *Config) {
		cfg.Server.Addr, cfg.Inherited, cfg.AwaitSync = net.JoinHostPort(host, port), sockets, true
	}), last.Addr()
}

func TestRestartLosesNoLookup(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{"ready": dns.RcodeSuccess, "never ready": dns.RcodeServerFailure} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, addr := nextRun(t, "127.0.0.1")
			var conns []*dns.Conn
			for _, network := range []string{"udp", "udp", "udp", "tcp"} {
				conn, err := dns.Dial(network, addr)
				if err == nil {
					t.Cleanup(func() { _ = conn.Close() })
					err = conn.WriteMsg(new(dns.Msg).SetQuestion("a.node.gossip.", dns.TypeA))
				}
				if err != nil {
					t.Fatal(err)
				}
				conns = append(conns, conn)
			}
			if err := b.Start(); err != nil {
				t.Fatal(err)
			}
			_ = conns[0].SetDeadline(time.Now().Add(50 * time.Millisecond))
			if reply, err := conns[0].ReadMsg(); err == nil {
				t.Fatalf("an answer before the view is reliable: %v", reply)
			}
			if want == dns.RcodeSuccess {
				snap := *b.store.Load()
				snap.Rev, snap.Confidence.Synced = snap.Rev+1, true
				b.applying.Lock()
				b.apply(&snap, nil)
				b.applying.Unlock()
			}
			for _, conn := range conns {
				_ = conn.SetDeadline(time.Now().Add(time.Minute))
				if reply, err := conn.ReadMsg(); err != nil || reply.Rcode != want {
					t.Errorf("over %s: got %v, %v", conn.LocalAddr().Network(), reply, err)
				}
			}
		})
	}
}

func TestInheritedSocketsBlockNoNewAddress(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"127.0.0.2", "0.0.0.0"} {
		b, old := nextRun(t, host)
		if err := b.Start(); err != nil || b.Addr() == old {
			t.Errorf("%s: listens on %q: %v", host, b.Addr(), err)
		}
	}
}
