//go:build long

package joining

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// Two hosts move together, while a blank one joins. Each has the others among its seeds.
func TestHostsMove(t *testing.T) {
	for name, stop := range map[string]func(clustertest.Fleet, ...int){"stop": clustertest.Fleet.Down, "terminate": clustertest.Fleet.Terminate, "leave": clustertest.Fleet.Leave, "setting": clustertest.Fleet.Down} {
		t.Run(name, func(t *testing.T) {
			clustertest.EachGuard(t, func(t *testing.T, f clustertest.Fleet, p clustertest.Place) {
				prod, _ := twoClusters(f, p)
				stop(f, 4, 5)
				target := prod.With(4, 5, 6, 0)
				target.Adopt = name == "setting"
				f.Run(target, 4, 5, 6)
				pause := 10 * time.Second
				if p.Key == "" { // encryption makes the simulation slow
					pause = 6 * time.Minute
				}
				time.Sleep(pause)
				if declared := target.Adopt || name == "leave" && p.Name+p.Key != ""; !declared {
					f.WantConflict(staging, 4, 5)
					f.Want(production, 0, 1, 2, 6)
					f.WantFault("conflict", 0, 4)
					for _, host := range []int{4, 5} {
						_, err := f.Nth(host).Client().ClusterAdopt(t.Context(), api.ClusterRequest{})
						f.Must(err)
						f.Want(production, host)
					}
				}
				for range 2 {
					f.Want(production, 0, 1, 2, 4, 5, 6)
					f.WantAlive(6, 0, 4)
					if data, _ := os.ReadFile(strings.Join(f.Aside(4), "")); !strings.Contains(string(data), `"c3RhZ2luZw=="`) || f.Entries(inmemory.Name(3)) != staging {
						t.Fatalf("the old store is not in %v", f.Aside(4))
					}
					f.WantFault("", 0, 4)
					f.Down(4)
					f.Run(prod, 4)
					time.Sleep(pause)
				}
			})
		})
	}
}
