package decide_test

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// A scenario is the history of the service web, with the expected decision at each moment.
type scenario struct {
	guard   config.Guard // lax, if it is not set
	with    []setting
	before  string // the members that have had traffic for an hour; "" for a first start
	waits   bool   // changes wait until they are due
	moments []moment
}

// A moment is the input of one step, and its expected result.
type moment struct {
	at       time.Duration // after start
	members  string        // see reported
	up       string        // see health
	distrust bool
	orders   decide.Overrides
	ack      bool // an operator allows the removals that the previous step has held
	edit     func(*decide.View)

	want string        // see levels; "?" if there is no decision yet
	held string        // as "a:view b:min_servers"
	wake time.Duration // when the next step is due, after start; it is not checked if it is 0
}

// never is the value of moment.wake if only an event can change the decision.
const never = -1

const ms, sec = time.Millisecond, time.Second

// A setting changes the configuration of a service.
type setting func(*config.Service)

func onRing(s *config.Service)      { s.Spec.Ring = true }
func failsOver(s *config.Service)   { s.Spec.Failover = true }
func allowEmpty(s *config.Service)  { s.Guard.AllowEmpty = true }
func obeyDrains(s *config.Service)  { s.Guard.ObeyDrains = true }
func keepWhileUp(s *config.Service) { s.Guard.KeepWhileUp = true }

func minServers(n int) setting           { return func(s *config.Service) { s.Guard.MinServers = n } }
func maxRemoval(share float64) setting   { return func(s *config.Service) { s.Guard.MaxRemoval = share } }
func applyAfter(d time.Duration) setting { return func(s *config.Service) { s.Guard.ApplyAfter = d } }

// onHold is the order "gossip-lbsync hold".
var onHold = decide.Overrides{Hold: "on hold"}

// drains is the order "gossip-lbsync drain".
func drains(server string) decide.Overrides {
	return decide.Overrides{Drain: map[string]bool{server: true}}
}

// reported is measured with these further statuses of live members: critical, maintenance, starting,
// flapping, and withdrawn for a member without the service.
func reported(text, up string) decide.View {
	view := measured(text, up)
	for n := range view.Members {
		m := &view.Members[n]
		i := &m.Registered[0]
		switch m.Status {
		case "critical":
			i.Status = service.Critical
		case "maintenance":
			i.Status, i.MaintenanceCode = service.Maintenance, service.ByOperator
		case "starting":
			i.Status, i.MaintenanceCode = service.Maintenance, service.AwaitsHandlers
		case "flapping":
			i.Flapping = true
		case "withdrawn":
			m.Registered, m.Tags = nil, nil
		default:
			continue
		}
		m.Status = api.StatusAlive
	}
	return view
}

// restart returns a decider that continues from the saved state of d.
func restart(t *testing.T, d *decide.Decider, services []config.Service) *decide.Decider {
	t.Helper()
	saved, err := json.Marshal(d.Kept("web"))
	if err != nil {
		t.Fatal(err)
	}

	in := decide.Initial{Known: true}
	if err := json.Unmarshal(saved, &in.Last); err != nil {
		t.Fatal(err)
	}
	return decide.New(services, map[string]decide.Initial{"web": in})
}

func runScenarios(t *testing.T, scenarios map[string]scenario) {
	t.Helper()
	for name, s := range scenarios {
		t.Run(name, s.run)
	}
}

func (s scenario) run(t *testing.T) {
	services := web(cmp.Or(s.guard, lax))
	for _, apply := range s.with {
		apply(&services[0])
	}

	d := decide.New(services, nil)
	if s.before != "" {
		for range 2 { // the second step ends the probation
			d.Step(start.Add(-time.Hour), reported(s.before, ""), true)
		}
	}

	for n, m := range s.moments {
		_, again := d.Step(start.Add(m.at), m.view(d.Status("web").HeldSet), !s.waits)
		st := d.Status("web")

		got := "?"
		if st.Known {
			got = levels(st.Service)
		}
		var held []string
		for _, h := range st.Held {
			held = append(held, h.Name+":"+string(h.Rule))
		}
		if got != m.want || strings.Join(held, " ") != m.held {
			t.Fatalf("moment %d: got %q with %v held, want %q with [%s]", n, got, held, m.want, m.held)
		}
		if st.Service.Hold() != (len(held) > 0) {
			t.Errorf("moment %d: %v are held, and the reason is %q", n, held, st.Service.HoldReason)
		}

		wake := again.Sub(start)
		if again.IsZero() {
			wake = never
		}
		if m.wake != 0 && wake != m.wake {
			t.Errorf("moment %d: the next step is due at %v, want %v", n, wake, m.wake)
		}
	}
}

func (m moment) view(heldSet string) decide.View {
	view := reported(m.members, m.up)
	if m.distrust {
		view.Distrust = "the agent is isolated"
	}
	if m.ack {
		m.orders.Ack = heldSet
	}
	view.Overrides = map[string]decide.Overrides{"web": m.orders}
	if m.edit != nil {
		m.edit(&view)
	}
	return view
}
