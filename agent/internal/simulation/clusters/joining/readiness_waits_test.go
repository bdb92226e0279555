package joining

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// /readyz and doctor name what agent 0 waits for.
func TestNamedWaits(t *testing.T) {
	prod := clustertest.Place{Name: "prod"}
	for want, arrange := range map[string]func(clustertest.Fleet){
		"seeds": func(f clustertest.Fleet) { f.Run(prod.With(1), 0) },
		"acceptance": func(f clustertest.Fleet) {
			f.Run(clustertest.Place{Name: "test"}, 1)
			f.Run(prod.With(1), 0)
		},
		"saved-members": func(f clustertest.Fleet) {
			f.Run(prod.With(0), 0, 1)
			f.Down(0, 1)
			f.Run(prod.With(0), 0)
		},
		"majority": func(f clustertest.Fleet) {
			f.Run(prod.With(0), 0, 1, 2, 3, 4)
			f.Net.Partition(func(a netip.AddrPort) int { return min(1, a.Compare(inmemory.Addr(0))) })
			time.Sleep(30 * time.Second)
		},
		"decision": func(f clustertest.Fleet) {
			f.Run(prod.With(0), 0, 1)
			f.Put(0, "a=1")
			f.Run(prod.With(6), 6, 7)
			f.Put(6, "b=1")
			f.Down(0, 1)
			f.Run(prod.With(6), 0)
		},
	} {
		t.Run(want, func(t *testing.T) {
			clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
				arrange(f)
				line := "waits for: " + want
				if err := f.Nth(0).Ready(); err == nil || !strings.HasSuffix(err.Error(), "\n"+line) {
					t.Errorf("/readyz: %v", err)
				}
				report, err := f.Nth(0).Session().Doctor(t.Context(), api.DoctorRequest{Node: inmemory.Name(0)})
				if err != nil || !slices.ContainsFunc(report.Local, func(f api.Finding) bool { return f.Text == line }) {
					t.Errorf("doctor: %+v, %v", report, err)
				}
			})
		})
	}
}
