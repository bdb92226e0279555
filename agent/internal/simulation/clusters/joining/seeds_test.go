package joining

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

func TestDoctorNamesSilentSeeds(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		verdict := func() string {
			resp, err := f.Nth(1).Session().Doctor(t.Context(), api.DoctorRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return strings.Join(resp.Verdict, "\n")
		}
		f.Up(clustertest.Place{}.With(0, 1, 2), 1)
		f.Up(clustertest.Place{}.With(0, 1, 2), 2)
		time.Sleep(30 * time.Second)
		if got := verdict(); !strings.Contains(got, inmemory.Addr(0).String()) || strings.Contains(got, inmemory.Addr(2).String()) {
			t.Errorf("want only seed 0 in %q", got)
		}
		f.Up(clustertest.Place{}.With(2), 0)
		time.Sleep(30 * time.Second)
		if got := verdict(); strings.Contains(got, "seed") {
			t.Errorf("the seed is a member, but got %q", got)
		}
	})
}

// TestDoctorFailsWithoutSeeds: an agent that reaches no seed gives no answers, which is a fault.
func TestDoctorFailsWithoutSeeds(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		f.Up(clustertest.Place{}.With(0), 1)
		time.Sleep(30 * time.Second)
		resp, err := f.Nth(1).Session().Doctor(t.Context(), api.DoctorRequest{})
		fault := func(f api.Finding) bool { return f.Check == "seeds" && f.Level == api.LevelFault }
		if err != nil || !slices.ContainsFunc(resp.Local, fault) {
			t.Errorf("got %+v and %v", resp, err)
		}
	})
}
