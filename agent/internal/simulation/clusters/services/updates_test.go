package services

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/service"
)

// offerWeb registers instances of web at 10.SITE.0.N. Each has a check with its ID.
func offerWeb(t *testing.T, a *node.Agent, site, n int) {
	t.Helper()
	for i := 1; i <= n; i++ {
		offer(t, a, fmt.Sprintf(`{"id": "w%d", "name": "web", "address": "10.%d.0.%[1]d", "port": 80,
			"check": {"id": "w%[1]d", "ttl": "1h", "status": "passing"}}`, i, site))
	}
}

func setCheck(t *testing.T, a *node.Agent, id string, status service.Status) {
	t.Helper()
	if _, err := a.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: id, Status: status}); err != nil {
		t.Fatal(err)
	}
}

// updateFirst updates the instance w1, which is critical while during runs. It returns the warnings.
func updateFirst(t *testing.T, a *node.Agent, during func()) (warnings []string) {
	t.Helper()
	err := nodetest.Dial(t, a).ServiceUpdate(t.Context(), api.ServiceUpdateRequest{Service: "w1"}, func(context.Context) error {
		setCheck(t, a, "w1", service.Critical)
		during()
		return nil
	}, func(r api.ServiceUpdateRecord) {
		if r.Step == api.UpdateWarning {
			warnings = append(warnings, r.Text)
		}
		if strings.Contains(r.Text, "waiting for the checks") {
			go reportUntilServing(t.Context(), a)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return warnings
}

// reportUntilServing passes the check of w1 until its drain has ended.
func reportUntilServing(ctx context.Context, a *node.Agent) {
	for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
		if m, ok := a.View().Load().Member("a"); !ok || !m.Registered[0].Drain {
			return
		}
		_, _ = a.Session().CheckUpdate(ctx, api.CheckUpdateRequest{ID: "w1", Status: service.Passing})
	}
}

func TestUpdateCausesNoFailover(t *testing.T) {
	t.Parallel()
	us := startSite(t, "a", "us", nil)
	eu := startSite(t, "a", "eu", nil, siteAt("us", us))
	ap := startSite(t, "a", "ap", nil, siteAt("eu", eu), siteAt("us", us))
	offerWeb(t, eu, 0, 2)
	offerWeb(t, us, 1, 2)
	const inEU, inUS = "NOERROR 10.0.0.1 10.0.0.2", "NOERROR 10.1.0.1 10.1.0.2"
	for _, a := range []*node.Agent{eu, ap} {
		awaitDNS(t, a, "web.service.us.gossip", inUS)
		setRule(t, a, api.FailoverRule{Service: "web", Sites: []string{"eu", "us"}, MinHealthy: 2, ReturnAfter: api.Duration(time.Hour)})
	}
	await := func(want string) {
		t.Helper()
		awaitDNS(t, eu, "web.query.gossip", want)
		awaitDNS(t, ap, "web.query.gossip", want)
	}
	await(inEU)
	updateFirst(t, eu, func() { await("NOERROR 10.0.0.2") })
	await(inEU) // after a failover, that would take an hour

	updateFirst(t, eu, func() {
		setCheck(t, eu, "w2", service.Critical)
		await(inUS)
	})
}

func TestUpdateWarnsOfAFailoverToItsSite(t *testing.T) {
	t.Parallel()
	followed, site := exporting(t)
	us := startSite(t, "a", "us", joining(followed))
	eu := startSite(t, "a", "eu", nil, site)
	offerWeb(t, eu, 0, 1)
	offerWeb(t, us, 1, 2)
	setRule(t, eu, api.FailoverRule{Service: "web"})
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.1 10.1.0.2")
	if warnings := updateFirst(t, us, func() {}); len(warnings) > 0 {
		t.Errorf("without a failover: %q", warnings)
	}
	setCheck(t, eu, "w1", service.Critical)
	awaitText(t, func() string { return fmt.Sprint(updateFirst(t, us, func() {})) }, "the site eu has failed over to web", "-drain")
}

func TestLoadBalancerOutlivesItsAgent(t *testing.T) {
	t.Parallel()
	for name, forget := range map[string]func(*client.Client) error{
		"forget-balancer": func(c *client.Client) error {
			_, err := c.BalancerForget(t.Context(), "lb")
			return err
		},
		"force-leave": func(c *client.Client) error { return c.ForceLeave(t.Context(), "lb", false) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outliveAndForget(t, forget)
		})
	}
}

func outliveAndForget(t *testing.T, forget func(*client.Client) error) {
	t.Helper()
	web := startSite(t, "a", "eu", nil)
	lb := startSite(t, "lb", "eu", joining(web))
	offerWeb(t, web, 0, 1)
	process := nodetest.Dial(t, lb)
	go func() {
		_ = process.ServeBalancer(t.Context(), api.BalancerRequest{Name: "edge", Services: []string{"web"}},
			func(api.BalancerQuestion) (bool, string) { return true, "" })
	}()
	c := nodetest.Dial(t, web)
	drain := func() string {
		var lines []string
		req := api.ServiceUpdateRequest{Action: api.UpdateDrain, Force: true}
		err := c.ServiceUpdate(t.Context(), req, nil, func(r api.ServiceUpdateRecord) { lines = append(lines, r.Text) })
		return fmt.Sprint(lines, err)
	}
	awaitText(t, drain, "1 load balancer confirms")
	if err := lb.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitText(t, drain, "has left the cluster while gossip-lbsync was running")
	if err := forget(c); err != nil {
		t.Fatal(err)
	}
	if got := drain(); strings.Contains(got, "load balancer on") {
		t.Error(got)
	}
}

func TestLoadBalancerThatIgnoresARule(t *testing.T) {
	t.Parallel()
	web := startSite(t, "a", "eu", nil)
	process := nodetest.Dial(t, startSite(t, "lb", "eu", joining(web)))
	go func() {
		req := api.BalancerRequest{Name: "edge", Services: []string{"web", "db"}, Reports: true, WithoutFailover: []string{"web", "db"}}
		_ = process.ServeBalancer(t.Context(), req, func(api.BalancerQuestion) (bool, string) { return true, "" })
	}()
	const well = `200 [{"node":"lb","name":"edge","services":["db","web"],"reports":true,"problems":[]}]`
	awaitHTTP(t, web, "gossip/balancers?service=web", well)
	setRule(t, web, api.FailoverRule{Service: "web", Sites: []string{"us"}})
	awaitHTTP(t, web, "gossip/attention", `"level":"warn","text":"load balancer on lb: it ignores the failover rule of web"`)
	awaitHTTP(t, web, "gossip/balancers?service=web", "it ignores the failover rule of web")
	awaitHTTP(t, web, "gossip/balancers?service=db", well)
	awaitHTTP(t, web, "gossip/balancers?service=other", "200 []")
}

func TestDrainOfAHostWithAServiceFromATag(t *testing.T) {
	t.Parallel()
	a := startSite(t, "a", "eu", nil)
	offerWeb(t, a, 0, 1)
	process := nodetest.Dial(t, a)
	go func() {
		_ = process.ServeBalancer(t.Context(), api.BalancerRequest{Name: "edge", Services: []string{"web", "api"}},
			func(api.BalancerQuestion) (bool, string) { return true, "" })
	}()
	awaitHTTP(t, a, "gossip/balancers?service=api", `"edge"`)

	c := nodetest.Dial(t, a)
	for _, tt := range []struct {
		tag, value, id  string
		forced, refused bool
	}{
		{tag: "svc:api", value: "81", refused: true},
		{tag: "role", value: "api", refused: true},
		{tag: "role", value: "api", forced: true},
		{tag: "role", value: "api", id: "w1"},
		{tag: "role", value: "db"},
		{tag: "role", value: "web"},
		{tag: "svc:api", value: "81,drain"},
	} {
		if err := c.UpdateTags(t.Context(), map[string]string{tt.tag: tt.value}, nil); err != nil {
			t.Fatal(err)
		}
		awaitText(t, func() string {
			self, _ := a.View().Load().Member("a")
			return self.Tags[tt.tag]
		}, tt.value)

		req := api.ServiceUpdateRequest{Action: api.UpdateDrain, Service: tt.id, Force: tt.forced}
		if err := c.ServiceUpdate(t.Context(), req, nil, nil); (err != nil) != tt.refused {
			t.Errorf("%+v: got %v", tt, err)
		}
		req.Action = api.UpdateResume
		if err := errors.Join(c.ServiceUpdate(t.Context(), req, nil, nil), c.UpdateTags(t.Context(), nil, []string{tt.tag})); err != nil {
			t.Fatal(err)
		}
	}
}
