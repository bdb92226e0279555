package agent

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// /readyz and doctor name what agent 0 waits for.
func TestNamedWaits(t *testing.T) {
	prod := place{name: "prod"}
	for want, arrange := range map[string]func(fleet){
		"seeds": func(f fleet) { f.run(prod.with(1), 0) },
		"acceptance": func(f fleet) {
			f.run(place{name: "test"}, 1)
			f.run(prod.with(1), 0)
		},
		"saved-members": func(f fleet) {
			f.run(prod.with(0), 0, 1)
			f.down(0, 1)
			f.run(prod.with(0), 0)
		},
		"majority": func(f fleet) {
			f.run(prod.with(0), 0, 1, 2, 3, 4)
			f.Net.Partition(func(a netip.AddrPort) int { return min(1, a.Compare(nthAddr(0))) })
			time.Sleep(30 * time.Second)
		},
		"decision": func(f fleet) {
			f.run(prod.with(0), 0, 1)
			f.put(0, "a=1")
			f.run(prod.with(6), 6, 7)
			f.put(6, "b=1")
			f.down(0, 1)
			f.run(prod.with(6), 0)
		},
	} {
		t.Run(want, func(t *testing.T) {
			withFleet(t, func(t *testing.T, f fleet) {
				arrange(f)
				line := "waits for: " + want
				if err := f.nth(0).backend.Ready(); err == nil || !strings.HasSuffix(err.Error(), "\n"+line) {
					t.Errorf("/readyz: %v", err)
				}
				report, err := f.nth(0).Doctor(t.Context(), api.DoctorRequest{Node: nthName(0)})
				if err != nil || !slices.ContainsFunc(report.Local, func(f api.Finding) bool { return f.Text == line }) {
					t.Errorf("doctor: %+v, %v", report, err)
				}
			})
		})
	}
}
