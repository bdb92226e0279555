//go:build long

package rollouts

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestSecondJobAtAnyMoment(t *testing.T) {
	for seed := range uint64(18) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withInstallers(t, 3, func(_ *testing.T, f *fleet) {
				// Short spans hit the time before the first report. The first job pauses after 22 s.
				random := rand.New(rand.NewPCG(seed, 0))
				span := []time.Duration{3 * time.Second, 10 * time.Second, 40 * time.Second}[seed%3]
				var m *migration
				if seed%2 == 0 {
					m = f.migrate(8*time.Second, 0)
				} else {
					m = f.migrate(30*time.Second, 21*time.Second)
				}
				f.awaitDeploy(1, func(api.Deploy) bool { return true })
				time.Sleep(time.Duration(random.Int64N(int64(span))))

				// A handler that ends early must be that of the first job.
				if seed%2 == 1 {
					<-m.began
				}
				f.job(random.IntN(3), "v3", m.files, withTimeout(60)).succeeds()
				m.completes()
				<-m.first.done
				f.endsWith("v3")
			})
		})
	}
}
