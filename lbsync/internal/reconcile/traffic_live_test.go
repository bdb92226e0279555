//go:build long

package reconcile_test

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/adapters"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// TestSituations sends requests through real load balancers. Before each situation, all its instances
// have traffic, so that the guards must let the right ones go. All servers keep answering.
func TestSituations(t *testing.T) {
	t.Parallel()
	runtime := strings.NewReplacer("  reload {", "  runtime { socket = \"admin.sock\" }\n  reload {", "inter 100ms", "inter 10s downinter 50ms")
	for name, tt := range map[string]struct {
		start  func(testing.TB) *lbtest.Balancer
		target string
	}{"haproxy": {lbtest.HAProxy, runtime.Replace(haproxyTarget)}, "nginx": {lbtest.Nginx, nginxTarget}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, apps := tt.start(t), &localApps{t: t, at: map[string]netip.AddrPort{}}
			for _, s := range situation.All() {
				t.Run(s.Name, func(t *testing.T) {
					sync := apps.syncer(t, lbtest.Write(t, b.Dir, "lbsync.hcl", head+tt.target), s.Tag)
					sync(healthy(s.Members), api.Confidence{Synced: true})
					if s.Confidence.Isolated { // an isolation begins with a hold
						held := slices.Clone(s.Members)
						for i := range held {
							held[i].Held = held[i].Status == api.StatusFailed
						}
						sync(held, s.Confidence)
					}
					lbtest.Eventually(t, func() error {
						if report := sync(s.Members, s.Confidence); report.Held() && !s.Confidence.Isolated {
							return fmt.Errorf("held: %+v", report.Services[0].Held)
						}
						return checkShares(b, s.ForOwnHost())
					})
				})
			}
		})
	}
}

// healthy returns the members with all of their instances in order.
func healthy(members []api.Member) (out []api.Member) {
	for _, m := range members {
		all, _ := m.Instances()
		all = slices.Clone(all)
		for n := range all {
			i := &all[n]
			i.Status, i.Drain, i.Flapping, i.Weight = service.Passing, false, false, service.DefaultWeight
		}
		out = append(out, api.Member{Name: m.Name, Addr: m.Addr, Status: api.StatusAlive, Registered: all})
	}
	return out
}

// checkShares returns an error unless exactly these instances answer, in the ratio of their shares.
func checkShares(b *lbtest.Balancer, want []situation.Want) error {
	const requests = 60
	got, total := map[string]float64{}, 0
	for range requests {
		if text, err := b.Get(); err == nil {
			got[text]++
		} else if len(want) > 0 || !strings.Contains(err.Error(), "status 50") {
			return err
		}
	}
	for _, w := range want {
		total += w.Share
	}
	wrong := func(w situation.Want) bool { return math.Abs(got[w.Addr.String()]-float64(requests*w.Share/total)) > 2 }
	if len(got) != len(want) || slices.ContainsFunc(want, wrong) {
		return fmt.Errorf("requests went to %v, want %+v", got, want)
	}
	return nil
}

// localApps is an adapter that replaces each address of the table by a server on loopback, which
// answers with that address.
type localApps struct {
	adapter.Adapter
	t  *testing.T
	at map[string]netip.AddrPort
}

func (a *localApps) Render(p adapter.Pools) (adapter.Rendered, error) {
	return a.Adapter.Render(a.local(p))
}

func (a *localApps) Plan(p adapter.Pools, actual adapter.Actual) adapter.Plan {
	return a.Adapter.Plan(a.local(p), actual)
}

func (a *localApps) local(p adapter.Pools) adapter.Pools {
	set := p.Services[situation.Service]
	set.Servers = slices.Clone(set.Servers)
	for i, s := range set.Servers {
		name := s.HostPort()
		if !a.at[name].IsValid() {
			a.at[name] = netip.MustParseAddrPort(lbtest.Web(a.t, name).Listener.Addr().String())
		}
		set.Servers[i].Addr, set.Servers[i].Port = a.at[name].Addr(), a.at[name].Port()
	}
	p.Services = adapter.Services{situation.Service: set}
	return p
}

// syncer returns a function that applies a view. It starts without saved state.
func (a *localApps) syncer(t *testing.T, path, tag string) func([]api.Member, api.Confidence) reconcile.Report {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := config.Load(path)
	check(err)
	cfg.Services[0].Spec.Filter.Tags = strings.Fields(tag)
	store, err := record.Open(t.TempDir())
	check(err)
	t.Cleanup(func() { _ = store.Close() })
	target, src := cfg.Targets[0], newSource()
	a.Adapter, err = adapters.New(target, store.Memory(target.ID()))
	check(err)
	loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store, Targets: []reconcile.Updater{apply.New(target, a, store)}})
	check(err)
	return func(members []api.Member, confidence api.Confidence) reconcile.Report {
		src.members(members...)
		src.set(func(v *client.View) { v.Node, v.Confidence = "n1", &confidence })
		report, err := loop.Once(t.Context(), reconcile.Apply, func(string) {})
		check(err)
		check(report.Err())
		return report
	}
}
