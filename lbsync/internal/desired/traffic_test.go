package desired_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// On a ring, a flapping server counts as failed, so that it keeps its keys for failed_grace.
func TestFlappingServerGetsNoTraffic(t *testing.T) {
	t.Parallel()
	flapping := member("b", "10.0.0.2", "alive", "svc:web=80")
	flapping.Damped = true
	members := []api.Member{member("a", "10.0.0.1", "alive", "svc:web=80"), flapping}

	for ring, want := range map[bool]instance.Ask{false: instance.Flaps, true: instance.Failed} {
		spec := webSpec
		spec.Ring = ring
		res := desired.Evaluate(spec, members)
		if s, _ := res.Server("b"); s.Ask != want || s.Selected() || s.Held() {
			t.Errorf("ring %t: got %q and %q, want %q", ring, s.Ask, conditions(s), want)
		}
	}
}

func TestLevelsNumberThePrioritiesInUse(t *testing.T) {
	t.Parallel()
	var members []api.Member
	for n, options := range []string{"p=9", "p=5", "p=5", "p=7,drain", "p=20", "p=1,drain"} {
		members = append(members, member(fmt.Sprint("n", n), fmt.Sprint("10.0.0.", n+1), "alive", "svc:web=80,"+options))
	}

	var got []int
	for _, s := range desired.Evaluate(webSpec, members).Servers {
		got = append(got, s.Level)
	}
	if want := []int{1, 0, 0, 0, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHighWeights(t *testing.T) {
	t.Parallel()
	light, heavy := web("1:81*128"), web("2:82*512")
	backup := heavy
	backup.Priority = 1
	critical := web("2:82*512=critical")

	// These have the registered weights 1000 and 2000, which exceed Weight.
	huge := instances("1:81*65535 2:82*65535")
	huge[0].Weights = &service.Weights{Passing: 1000}
	huge[1].Weights = &service.Weights{Passing: 2000}

	for name, tt := range map[string]struct {
		setting   string
		ring      bool
		instances []service.Instance
		want      []uint16
	}{
		"scale is the default":             {"", false, []service.Instance{light, heavy}, []uint16{64, 256}},
		"cap leaves low weights":           {desired.WeightsCap, false, []service.Instance{light, heavy}, []uint16{128, 256}},
		"each priority has its scale":      {"", false, []service.Instance{light, backup}, []uint16{128, 256}},
		"a ring has one scale":             {"", true, []service.Instance{light, backup}, []uint16{64, 256}},
		"critical servers count on a ring": {"", true, []service.Instance{light, critical}, []uint16{64, 256}},
		"huge weights keep their ratio":    {"", false, huge, []uint16{128, 256}},
		"on a ring, they are equal":        {"", true, huge, []uint16{256, 256}},
		"unless scale is set":              {desired.WeightsScale, true, huge, []uint16{128, 256}},
	} {
		spec := webSpec
		spec.HighWeights, spec.Ring = tt.setting, tt.ring
		m := offering(member("a", "10.0.0.1", "alive"), tt.instances...)

		var got []uint16
		for _, s := range desired.Evaluate(spec, []api.Member{m}).Servers {
			got = append(got, s.Weight)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
