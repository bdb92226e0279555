package decide_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// No guard and no wait keeps an unfit server, although it is up in the load balancer and the last one.
func TestGuardsObeyChecks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		members string
		service.Instance
	}{
		"critical":               {"a", service.Instance{Status: service.Critical}},
		"maintenance":            {"a", service.Instance{Status: service.Maintenance}},
		"critical and draining":  {"a", service.Instance{Status: service.Critical, Drain: true}},
		"critical and invalid":   {"a", service.Instance{Status: service.Critical, Address: "a.invalid"}},
		"critical and failed":    {"a=failed", service.Instance{Status: service.Critical}},
		"critical and left":      {"a=left", service.Instance{Status: service.Critical}},
		"the next is not up yet": {"a b", service.Instance{Status: service.Critical}},
	} {
		list := members(tt.members)
		tt.ID, tt.Name, tt.Port, tt.Weight = "web", "web", 80, 100
		list[0].Registered = []service.Instance{tt.Instance}
		d := decide.New(web(graceful), map[string]decide.Initial{"web": {Known: true, Last: active("a")}})
		st, _ := d.Step(start, decide.View{Members: list, Distrust: "isolated", Facts: map[string]decide.Facts{"web": health("a+")}}, false)
		if a, _ := st[0].Service.Server("a"); !a.Draining() || a.Critical != (tt.Status == service.Critical) || len(st[0].Held) > 0 {
			t.Errorf("%s: %+v, held %v", name, a, st[0].Held)
		}
	}
}

func TestLastServerDrains(t *testing.T) {
	t.Parallel()
	g := lax
	g.ObeyDrains = true
	d := decide.New(web(g), map[string]decide.Initial{"web": {Known: true, Last: active("a")}})
	st, _ := d.Step(start, decide.View{Members: members("a+drain"), Facts: map[string]decide.Facts{"web": health("a+")}}, true)
	if got := set(st[0].Service); got != "a+drain" {
		t.Errorf("got %q", got)
	}
}

func TestRingKeepsWeights(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*api.Member){
		"the heaviest fails":    func(m *api.Member) { m.Status = api.StatusFailed },
		"it leaves":             func(m *api.Member) { m.Status = api.StatusLeft },
		"it flaps":              func(m *api.Member) { m.Damped = true },
		"it drains":             func(m *api.Member) { m.Registered[0].Drain = true },
		"it gets exact weights": func(m *api.Member) { m.Registered[0].Weights = &service.Weights{Passing: 9000} },
	} {
		cfg, list := web(graceful), members("a b c")
		cfg[0].Spec.Ring = true
		for n, weight := range []uint16{20000, 40000, 65535} {
			list[n].Registered = []service.Instance{{ID: "web", Name: "web", Port: 80, Weight: weight, Status: service.Passing}}
		}
		d := decide.New(cfg, nil)
		d.Step(start, decide.View{Members: list}, true)
		list = copyOf(list)
		change(&list[2])
		st, _ := d.Step(start.Add(time.Second), decide.View{Members: list}, true)
		var weights []uint16
		for _, s := range st[0].Service.Servers {
			weights = append(weights, s.Weight)
		}
		if got := fmt.Sprint(weights); got != "[78 156 256]" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestWhyFollowsTheLoadBalancer(t *testing.T) {
	t.Parallel()
	up, down := instance.Fact{HealthKnown: true, Up: true}, instance.Fact{HealthKnown: true, Down: true}
	for _, tt := range []struct {
		a      instance.Fact
		member string
		in     bool
		rule   string
	}{
		{up, "a", true, "alive"},
		{down, "a", false, "fails the health check of the load balancer"},
		{instance.Fact{HealthKnown: true, Up: true, Down: true}, "a", true, "some load balancers"},
		{instance.Fact{Disabled: true}, "a", false, "in maintenance"},
		{up, "b", false, "a better priority serves"},
		{down, "b", true, "no better server is up"},
	} {
		list := members("a b")
		list[1].Tags["svc:web"] = "80,p=1"
		d := decide.New(web(lax), map[string]decide.Initial{"web": {Known: true, Last: active("a b")}})
		d.Step(start, decide.View{Members: list, Facts: map[string]decide.Facts{"web": {Servers: map[string]instance.Fact{"a": tt.a, "b": up}}}}, true)
		if w, _ := d.Why("web", tt.member); w.In != tt.in || !strings.Contains(w.Rule, tt.rule) {
			t.Errorf("%+v: got %+v", tt, w)
		}
	}
}
