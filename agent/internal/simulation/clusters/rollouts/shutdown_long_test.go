//go:build long

package rollouts

import (
	"fmt"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestPowerOffDuringARollout(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	for role, driver := range map[string]int{"member": 4, "driver": 1} {
		for _, phase := range append([]api.RolloutPhase{api.PhaseWaiting}, moments[:4]...) {
			for _, returns := range []bool{false, true} {
				t.Run(fmt.Sprint(role, ", ", phase, ", returns: ", returns), func(t *testing.T) {
					withDisks(t, 5, "v1", []int{1}, func(_ *testing.T, f *fleet) {
						f.start(driver, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(15) })
						f.await(1, inPhase(1, phase))
						f.powerOff(1)
						if returns { // later than the timeout, and before the end
							time.Sleep(20 * time.Second)
							f.powerOn(1)
						}
						f.result(2, api.RolloutPromoted, "")
						if !returns {
							f.powerOn(1)
						}
						f.settles("v2", 3)
						f.serves(2, 0, 1, 2, 3, 4)
					})
				})
			}
		}
	}
}
