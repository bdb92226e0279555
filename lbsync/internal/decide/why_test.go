package decide_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// TestWhyOfInstances: an instance becomes critical and passes again. Why returns the reason for
// each state.
func TestWhyOfInstances(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {}})
	at := start
	for i, s := range []struct {
		status  service.Status // of the instance web on a, which also has the instance 2
		facts   string         // of a
		why     string         // the name to ask for
		state   pool.State
		traffic bool
		rule    string
	}{
		{"passing", "", "a", pool.Probation, true, "has not passed a health check yet"},
		{"passing", "a+ a-2+ b+", "a", pool.Active, true, "the member is alive and offers the service"},
		{"warning", "a+ a-2+ b+", "a", pool.Active, true, `reports a warning: "full"`},
		{"critical", "a+ a-2+ b+", "a", pool.Draining, false, `its health check is critical: "full"; it gets no new connections`},
		{"critical", "a+ a-2+ b+", "a-2", pool.Active, true, "the member is alive"},
		{"passing", "a- a-2+ b+", "a", pool.Probation, true, "has not passed a health check yet"},
		{"maintenance", "a+ a-2+ b+", "a", pool.Draining, false, `it is in maintenance: "full"; it gets no new connections`},
		{"maintenance", "", "a", pool.Removing, false, "some load balancer still has it"},
		{"maintenance", "", "a", "out", false, `it is in maintenance: "full"`},
		{"maintenance", "", "c", "out", false, "it has several servers; name one of them: c-1, c-2"},
	} {
		at = at.Add(time.Minute)
		view := decide.View{Members: members("a b c")}
		instance := service.Instance{Name: "web", Port: 80, Weight: 100, Status: service.Passing}
		for m, ids := range [][]string{{"web", "2"}, nil, {"1", "2"}} {
			for n, id := range ids {
				instance.ID, instance.Port = id, uint16(80+n)
				view.Members[m].Registered = append(view.Members[m].Registered, instance)
			}
		}
		one := &view.Members[0].Registered[0]
		if one.Status = s.status; s.status != service.Passing {
			one.Output = "full"
		}
		facts := health(s.facts)
		for name, f := range facts.Servers {
			f.Sessions = 1
			facts.Servers[name] = f
		}
		view.Facts = map[string]decide.Facts{"web": facts}
		d.Step(at, view, true)
		w, ok := d.Why("web", s.why)
		if !ok || w.State != s.state || w.In != s.traffic || !strings.Contains(w.Rule, s.rule) {
			t.Errorf("step %d: got %+v, want %s: %s", i, w, s.state, s.rule)
		}
	}
}

func TestWhyHasTheStateAndItsEnd(t *testing.T) {
	t.Parallel()
	d := decide.New(web(graceful), map[string]decide.Initial{"web": {Known: true, Last: active("a b c")}})
	d.Step(start, decide.View{Members: members("a b=failed c=left")}, true)
	d.Step(start, decide.View{Members: members("a b=failed c=left d")}, false)

	for name, want := range map[string]decide.Why{
		"a": {In: true, State: pool.Active, Ask: instance.Wants, Address: "10.0.1.97:80"},
		"b": {In: true, State: pool.Suspect, Ask: instance.Failed, Address: "10.0.1.98:80", Until: start.Add(5 * sec)},
		"c": {State: pool.Draining, Ask: instance.Left, Address: "10.0.1.99:80", Until: start.Add(30 * sec)},
		"d": {State: pool.Pending, Ask: instance.Wants, Address: "10.0.1.100:80", Until: start.Add(300 * ms)},
		"e": {State: "out"},
	} {
		w, _ := d.Why("web", name)
		got := decide.Why{In: w.In, State: w.State, Ask: w.Ask, Address: w.Address, Until: w.Until}
		if got != want || w.Service != "web" || w.Member != name {
			t.Errorf("%s: got %+v, want %+v", name, w, want)
		}
	}
}
