//go:build linux && long

package underload_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// callByName looks up the service at an agent for each request, and tries only the first record. All
// instances have the same address, so it needs the SRV records.
func callByName(a *harness.Agent, client *http.Client) load.Result {
	ctx := context.Background()
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.DNS)
	}}
	_, records, err := resolver.LookupSRV(ctx, "web", "tcp", "service.gossip.")
	if err != nil {
		return load.Result{Err: err}
	}
	return load.Request{URL: fmt.Sprintf("http://%s:%d/", harness.Loopback(1), records[0].Port)}.Send(ctx, client)
}

// The callers are on lb. Only web-2 is in their zone.
func TestUpdateOfAZonesOnlyInstanceFailsNoRequest(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	f := startFleet(ctx, t, s, fleet.Config{Hosts: 3, HAProxy: true, Nginx: true, PreferZone: 1, Args: func(h *fleet.Host) []string {
		return []string{"-tag=zone=of-" + h.Name}
	}})
	update := func(host int, release string) {
		t.Helper()
		h := f.Hosts[host]
		onService(ctx, t, h, 0, "2 load balancers confirm that web is in use", "update", "web", "--", h.Install, release)
	}
	must(f.LB.Must(ctx, "tags", "-set", "zone=of-web-2"))(t)
	update(1, "near") // its confirmation also shows that the load balancers have their zone
	reloads := must(harness.HAProxyReloads(s.Path("haproxy-master.sock")))(t)

	byName := load.New(ctx)
	defer byName.Stop()
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	byName.AtRate(100, 100, func(int) { byName.Record("GET by name", callByName(f.LB, client)) })
	balanced := f.StartLoad(ctx, 200)
	defer balanced.Stop()
	loads := map[string]*load.Load{"by name": byName, "through the load balancers": balanced}

	update(0, "far")
	for name, l := range loads {
		if answers := l.Answers(); len(answers) != 1 || answers["near"] == 0 {
			t.Errorf("%s, an update in another zone: %v", name, answers)
		}
	}

	update(1, "new")
	for name, l := range loads {
		result := l.Stop()
		t.Logf("%s: %d requests: %v", name, result.Requests, result.Answers)
		if result.Err() != nil || result.Answers["far"] == 0 || result.Answers[fleet.FirstRelease] == 0 {
			t.Errorf("%s: %v; responses: %v", name, result.Err(), result.Answers)
		}
	}
	if r := callByName(f.LB, client); r.Body != "new" {
		t.Errorf("after the update: %+v", r)
	}
	if n := must(harness.HAProxyReloads(s.Path("haproxy-master.sock")))(t) - reloads; n > 0 {
		t.Errorf("HAProxy was reloaded %d times", n)
	}
}
