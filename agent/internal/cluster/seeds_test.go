package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// zone is the DNS of a bubble. A name lists the numbers of its hosts, such as "7.8.0", as addresses
// and as SRV records. The label "fail" is SERVFAIL, and "slow" never answers.
var zone numberedHosts

type numberedHosts struct{}

func (numberedHosts) LookupNetIP(ctx context.Context, _, host string) (ips []netip.Addr, err error) {
	for label := range strings.SplitSeq(strings.TrimPrefix(host, "host"), ".") {
		if label == "slow" {
			<-ctx.Done()
		}
		i, err := strconv.Atoi(label)
		if err != nil {
			return nil, &net.DNSError{Name: host, Err: "server misbehaving"}
		}
		ips = append(ips, nthAddr(i).Addr())
	}
	return ips, nil
}

func (z numberedHosts) LookupSRV(ctx context.Context, _, _, name string) (_ string, records []*net.SRV, err error) {
	if name == "fail" || name == "slow" {
		_, err = z.LookupNetIP(ctx, "ip", name)
		return "", nil, err
	}
	for label := range strings.SplitSeq(name, ".") {
		records = append(records, &net.SRV{Target: "host" + label, Port: 7946})
	}
	return "", records, nil
}

// silence drops all traffic of the hosts from 50.
func (b *bubble) silence() {
	b.Net.Drop(func(_, to netip.AddrPort) bool { return to.Addr().As4()[3] >= 50 })
}

func TestSilentSeedsDoNotDelayTheJoin(t *testing.T) {
	var many []string
	for i := 50; i < 150; i++ {
		many = append(many, strconv.Itoa(i))
	}
	for name, seeds := range map[string][]string{
		"addresses":    {"10.1.0.50", "10.1.0.51", "10.1.0.52", "10.1.0.0"},
		"host name":    {"host50.51.52.0"},
		"SRV":          {"srv=50.51.52.0"},
		"long list":    {"srv=" + strings.Join(many, ".") + ".0"},
		"slow targets": {"srv=" + strings.Repeat("slow.", 40) + "0"},
		"slow lookup":  {"srv=slow", "slow", "10.1.0.0"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 2, nil, func(t *testing.T, b *bubble) {
				b.silence()
				start := time.Now()
				m := b.Start("new", nthAddr(9), func(cfg *config.Config) { cfg.StartJoin = seeds })
				b.Sees(3, everyone, time.Second)
				if took := time.Since(start); took > 2*time.Second || !m.Search().Synced {
					t.Errorf("after %v: %+v", took, m.Search())
				}
			})
		})
	}
}

func TestSlowTargetDoesNotDelayRetryJoin(t *testing.T) {
	withCluster(t, 2, nil, func(t *testing.T, b *bubble) {
		m := b.Start("new", nthAddr(9), func(cfg *config.Config) { cfg.RetryJoin = []string{"srv=slow.9.0"} })
		time.Sleep(2 * time.Second)
		if snap := m.view.Load(); len(snap.Members) != 3 || !snap.Confidence.Synced {
			t.Errorf("%d members, %+v", len(snap.Members), m.Search())
		}
	})
}

func TestReadyAloneOnlyWithAllLists(t *testing.T) {
	for _, tc := range []struct {
		start, retry string
		ready        bool
	}{
		{"", "srv=9", true},
		{"10.1.0.9", "srv=9", true},
		{"", "srv=fail", false},
		{"", "10.1.0.9 srv=fail", false},
		{"", "10.1.0.9 srv=slow", false},
		{"", "srv=9.fail", false},
		{"", "srv=9.slow", false},
		{"10.1.0.9", "srv=fail", false},
		{"10.1.0.9", "srv=slow", false},
	} {
		t.Run(tc.start+","+tc.retry, func(t *testing.T) {
			withCluster(t, 0, nil, func(t *testing.T, b *bubble) {
				m := b.Start("new", nthAddr(9), func(cfg *config.Config) {
					cfg.StartJoin, cfg.RetryJoin = strings.Fields(tc.start), strings.Fields(tc.retry)
				})
				time.Sleep(2 * ready.RejoinLimit)
				if got := m.view.Load().Confidence.Synced; got != tc.ready {
					t.Errorf("ready = %v, want %v", got, tc.ready)
				}
			})
		})
	}
}

func TestJoinOfListsAndCommands(t *testing.T) {
	withCluster(t, 6, nil, func(t *testing.T, b *bubble) {
		b.Start("other", nthAddr(8), nil)
		m := b.Start("new", nthAddr(9), nil)
		if n, err := m.Join(t.Context(), []string{"10.1.0.0", "exec=true"}, false); n != 0 || !errors.Is(err, seed.ErrNotConfigured) {
			t.Errorf("a command: got %d, %v", n, err)
		}
		if n, err := m.Join(t.Context(), []string{"srv=0.1.2.3.4.5.8"}, false); n != 2 || err != nil {
			t.Errorf("got %d, %v; want one exchange with the cluster, and one with the other agent", n, err)
		}
		b.Sees(8, everyone, 5*time.Second)
	})
}

func TestSeedMembers(t *testing.T) {
	for seeds, want := range map[string]string{
		"10.1.0.0":           "[n000] false",
		"host0.1.9":          "[n000 n001] false",
		"10.1.0.1 10.1.0.50": "[n001] false",
		"srv=0.9":            "[n000] false",
		"host9":              "[] true",
	} {
		t.Run(seeds, func(t *testing.T) {
			withCluster(t, 2, nil, func(t *testing.T, b *bubble) {
				b.silence()
				m := b.Start("new", nthAddr(9), func(cfg *config.Config) { cfg.RetryJoin = strings.Fields(seeds) })
				time.Sleep(5 * time.Second)
				if got := m.Contacts(); fmt.Sprint(got.Seeds, got.None) != want || got.Pending {
					t.Errorf("got %+v, want %s", got, want)
				}
			})
		})
	}
}
