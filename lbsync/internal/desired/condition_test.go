package desired_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// conditions lists the predicates that are true of a server.
func conditions(s desired.Server) string {
	var words []string
	for word, holds := range map[string]bool{
		"declines": s.Declines(), "fails": s.FailsCheck(), "healthy": s.Healthy(), "held": s.Held(),
		"interrupted": s.Interrupted(), "selected": s.Selected(), "starting": s.Starting(), "taken-out": s.TakenOut(),
	} {
		if holds {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// Package decide finds the primary of a database and keeps the keys of a ring by these conditions.
func TestConditionsOfAServer(t *testing.T) {
	t.Parallel()
	type state = service.Instance
	const passing, critical, maintenance = service.Passing, service.Critical, service.Maintenance
	starting := state{Status: maintenance, MaintenanceCode: service.AwaitsHandlers}
	startingDrained := starting
	startingDrained.Drain = true
	updating := state{Status: passing, Drain: true, Updating: true}

	for name, tt := range map[string]struct {
		instance     state
		tag          string // of the member
		held, fenced bool
		ask, unfit   instance.Ask
		want         string
	}{
		"passing": {
			instance: state{Status: passing}, ask: instance.Wants, want: "healthy selected",
		},
		"warning": {
			instance: state{Status: service.Warning}, ask: instance.Wants, want: "healthy selected",
		},
		"weight 0":                       {instance: state{Status: passing}, tag: "weight=0", ask: instance.Drains},
		"drained":                        {instance: state{Status: passing, Drain: true}, ask: instance.Drains, want: "interrupted taken-out"},
		"updating":                       {instance: updating, ask: instance.Drains, want: "interrupted"},
		"updating, and drained by a tag": {instance: updating, tag: "lb=drain", ask: instance.Drains, want: "interrupted taken-out"},
		"shutting down": {
			instance: state{Status: passing, Drain: true, ShuttingDown: true}, ask: instance.Drains, want: "interrupted",
		},
		"shutting down, and drained by a tag": {
			instance: state{Status: passing, Drain: true, ShuttingDown: true}, tag: "lb=drain", ask: instance.Drains,
			want: "interrupted taken-out",
		},
		"critical": {
			instance: state{Status: critical},
			ask:      instance.Critical, unfit: instance.Critical, want: "declines fails interrupted",
		},
		"critical during a drain": {
			instance: state{Status: critical, Drain: true},
			ask:      instance.Critical, unfit: instance.Critical, want: "fails interrupted taken-out",
		},
		"timed out": {
			instance: state{Status: critical, KeepCritical: true, TimedOut: true},
			ask:      instance.Wants, unfit: instance.Critical, want: "fails interrupted selected",
		},
		"in maintenance by an operator": {
			instance: state{Status: maintenance, MaintenanceCode: service.ByOperator},
			ask:      instance.Maintained, unfit: instance.Maintained, want: "interrupted taken-out",
		},
		"starting": {
			instance: starting, ask: instance.Maintained, unfit: instance.Maintained, want: "interrupted starting",
		},
		"starting, and drained": {
			instance: startingDrained, ask: instance.Maintained, unfit: instance.Maintained, want: "interrupted taken-out",
		},
		"held": {
			instance: state{Status: passing}, held: true, ask: instance.Failed, want: "held interrupted selected",
		},
		"held during a drain": {
			instance: state{Status: passing, Drain: true}, held: true, ask: instance.Drains, want: "interrupted",
		},
		"a former primary with keep_critical": {
			instance: state{Status: critical, KeepCritical: true}, fenced: true,
			ask: instance.Critical, unfit: instance.Critical, want: "declines fails interrupted",
		},
		"a former primary that is held": {
			instance: state{Status: passing}, held: true, fenced: true,
			ask: instance.Critical, unfit: instance.Critical, want: "declines fails interrupted",
		},
	} {
		i := tt.instance
		i.ID, i.Name, i.Port, i.Weight = "web", "web", 80, 100
		m := offering(member("a", "10.0.0.1", api.StatusAlive, tt.tag), i)
		if tt.held {
			m.Status, m.Held = api.StatusFailed, true
		}
		spec := webSpec
		spec.WeightTag, spec.DrainTags = "weight", map[string]string{"lb": "drain"}
		if tt.fenced {
			spec.Fenced = []string{"a"}
		}

		res := desired.Evaluate(spec, []api.Member{m})
		s, _ := res.Server("a")
		if got := conditions(s); got != tt.want || s.Ask != tt.ask || res.Unfit["a"] != tt.unfit {
			t.Errorf("%s: it is %q, %q and unfit as %q; want %q, %q and %q",
				name, got, s.Ask, res.Unfit["a"], tt.want, tt.ask, tt.unfit)
		}
	}
}

// No guard may keep a server whose check had failed before its member did.
func TestCheckOfAFailedMemberStillCounts(t *testing.T) {
	t.Parallel()
	m := offering(member("a", "10.0.0.1", api.StatusFailed), instances("1:81=critical 2:82")...)

	res := desired.Evaluate(webSpec, []api.Member{m})
	want := map[string]instance.Ask{"a-1": instance.Critical}
	if !maps.Equal(res.Unfit, want) || len(res.Servers) > 0 {
		t.Errorf("unfit: %v; servers: %q", res.Unfit, summary(res))
	}
}

func TestNoGuardKeepsADynamicPortWithoutItsAgent(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		status  string
		held    bool
		dynamic string
		want    instance.Ask
	}{
		"failed":            {api.StatusFailed, false, "true", instance.Critical},
		"left":              {api.StatusLeft, false, "true", instance.Critical},
		"held in isolation": {api.StatusFailed, true, "true", ""},
		"alive":             {api.StatusAlive, false, "true", ""},
		"a fixed port":      {api.StatusFailed, false, "", ""},
	} {
		m := offering(member("a", "10.0.0.1", tt.status), instances("1:81")...)
		m.Held = tt.held
		m.Registered[0].Meta = map[string]string{service.MetaDynamicPort: tt.dynamic}
		if got := desired.Evaluate(webSpec, []api.Member{m}).Unfit["a-1"]; got != tt.want {
			t.Errorf("%s: unfit as %q, want %q", name, got, tt.want)
		}
	}
}

func TestHeldMemberWithoutRegistrationsKeepsItsServer(t *testing.T) {
	t.Parallel()
	m := member("a", "10.0.0.1", api.StatusFailed, "svc:web=80")
	m.Held = true

	if s, _ := desired.Evaluate(webSpec, []api.Member{m}).Server("a"); !s.Held() {
		t.Errorf("got %+v", s)
	}
}
