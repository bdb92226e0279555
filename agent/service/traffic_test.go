package service_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestSituations(t *testing.T) {
	t.Parallel()
	for _, s := range situation.All() {
		selector := service.Selector{Name: situation.Service}
		if s.Tag != "" {
			selector.Tags = []string{s.Tag}
		}
		got := service.Select(api.Candidates(s.Members, selector))
		if len(got) != len(s.Want) {
			t.Fatalf("%s: %d instances, want %d", s.Name, len(got), len(s.Want))
		}
		units := map[float64]bool{}
		for i, want := range s.Want {
			d := got[i]
			if d.Node.Name != want.Node || d.Instance.ID != want.ID || d.State != want.State || d.Traffic != want.Traffic {
				t.Errorf("%s: got %+v, want %+v", s.Name, d, want)
			}
			if d.Traffic != service.TrafficNone {
				units[float64(d.Instance.Share())/float64(want.Share)] = true
			}
		}
		if len(units) > 1 {
			t.Errorf("%s: the weights have another ratio: %v", s.Name, units)
		}
	}
}

// TestDampingKeepsHalf: in each service, damping only removes instances, and at most half of them.
func TestDampingKeepsHalf(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		list := make([]service.Candidate, rnd.IntN(12))
		for i := range list {
			list[i] = service.Candidate{Node: service.Node{Status: api.StatusAlive}, Instance: service.Instance{
				Name: []string{"a", "b"}[rnd.IntN(2)], Weight: 1, Priority: []uint16{0, 1}[rnd.IntN(2)],
				Status: []service.Status{service.Passing, service.Warning, service.Critical}[rnd.IntN(3)],
			}}
		}
		steady := service.SelectEach(list)
		for i := range list {
			list[i].Instance.Flapping = rnd.IntN(2) == 0
		}
		surplus := map[string]int{} // instances that keep their traffic, minus those that lose it
		for i, d := range service.SelectEach(list) {
			switch was, is := steady[i].Traffic == service.TrafficActive, d.Traffic == service.TrafficActive; {
			case is && !was:
				t.Fatalf("seed %d: damping gives traffic to %+v", seed, d)
			case is:
				surplus[d.Instance.Name]++
			case was:
				surplus[d.Instance.Name]--
			}
		}
		if surplus["a"] < 0 || surplus["b"] < 0 {
			t.Fatalf("seed %d: fewer than half serve: %v", seed, surplus)
		}
	}
}

// Each step adds a cause that outranks all earlier ones.
func TestLastStateThatAppliesCounts(t *testing.T) {
	t.Parallel()
	n := service.Node{Status: api.StatusAlive}
	i := service.Instance{ID: "web", Weight: 1, Status: service.Passing}
	for step, tt := range []struct {
		add    func()
		want   service.State
		usable bool
	}{
		{func() { n.External = true }, service.StateServing, true},
		{func() { i.Status = service.Warning }, service.StateWarning, true},
		{func() { n.Status, n.Held = api.StatusFailed, true }, service.StateHeld, true},
		{func() { n.Flapping = true }, service.StateFlapping, true},
		{func() { i.Flapping = true }, service.StateFlapping, true},
		{func() { i.Status = service.Critical }, service.StateCritical, false},
		{func() { i.Weight = 0 }, service.StateDraining, false},
		{func() { i.Drain = true }, service.StateDraining, false},
		{func() { i.Status = service.Maintenance }, service.StateMaintenance, false},
		{func() { n.Down = []string{"web"} }, service.StateDown, false},
	} {
		tt.add()
		if got, _ := service.Classify(n, i); got != tt.want || got.Usable() != tt.usable {
			t.Errorf("step %d: got %s, want %s; usable is %t", step, got, tt.want, got.Usable())
		}
	}
}

func TestHoldAppliesOnlyToAFailedMember(t *testing.T) {
	t.Parallel()
	i := service.Instance{ID: "web-1", Name: "web", Weight: 1, Status: service.Passing}
	for _, tt := range []struct {
		node service.Node
		want service.State
	}{
		{service.Node{Status: api.StatusFailed, Held: true, Down: []string{"web"}}, service.StateHeld},
		{service.Node{Status: api.StatusFailed, Held: true, Down: []string{"web-1"}}, service.StateDown},
		{service.Node{Status: api.StatusLeaving, Held: true}, service.StateDown},
		{service.Node{Status: api.StatusLeft, Held: true}, service.StateDown},
		{service.Node{Status: api.StatusAlive, Held: true, Down: []string{"web-1"}}, service.StateServing},
	} {
		if got, _ := service.Classify(tt.node, i); got != tt.want {
			t.Errorf("%+v: got %s, want %s", tt.node, got, tt.want)
		}
	}
}

func TestTrafficAmongPrioritiesAndServices(t *testing.T) {
	t.Parallel()
	const active, backup, none = service.TrafficActive, service.TrafficBackup, service.TrafficNone
	type instances = []service.Instance
	kept := service.Instance{Status: service.Critical, KeepCritical: true}
	keptBackup := service.Instance{Status: service.Critical, KeepCritical: true, Priority: 1}
	keptDraining := service.Instance{Status: service.Critical, KeepCritical: true, Drain: true}

	for name, tt := range map[string]struct {
		instances instances
		want      []service.Traffic
	}{
		"the best priority comes first": {
			instances{{Priority: 1}, {Priority: 2}}, []service.Traffic{active, backup},
		},
		"the best priority comes last": {
			instances{{Priority: 2}, {Priority: 1}}, []service.Traffic{backup, active},
		},
		"only the worst priority":    {instances{{Priority: 65535}}, []service.Traffic{active}},
		"keep_critical has backups":  {instances{kept, keptBackup}, []service.Traffic{active, backup}},
		"a drain ends keep_critical": {instances{keptDraining}, []service.Traffic{none}},
		"flapping beats critical":    {instances{kept, {Flapping: true}}, []service.Traffic{none, active}},
		"another service is no replacement": {
			instances{kept, {Name: "b", Priority: 1}, {Name: "c", Priority: 1, Flapping: true}},
			[]service.Traffic{active, active, active},
		},
	} {
		var list []service.Candidate
		for _, i := range tt.instances {
			i.Weight = 1
			i.Status = cmp.Or(i.Status, service.Passing)
			list = append(list, service.Candidate{Node: service.Node{Status: api.StatusAlive}, Instance: i})
		}

		var got []service.Traffic
		for _, d := range service.SelectEach(list) {
			got = append(got, d.Traffic)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
