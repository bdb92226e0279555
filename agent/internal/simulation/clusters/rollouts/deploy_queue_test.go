package rollouts

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/running"
)

// occupy starts as many rollouts as the limit allows. They last until they are aborted.
func (f *fleet) occupy() {
	for i := range running.Limit {
		f.key = fmt.Sprint("other/", i)
		f.startOther()
	}
}

// startOther starts a rollout of a service of its own, so that it takes no turns with others.
func (f *fleet) startOther() {
	service := "other" + f.key[len("other/"):]
	_, err := f.hosts[0].agent.Session().ServiceRegister(f.t.Context(), api.ServiceRegisterRequest{Definition: fmt.Appendf(nil, `{"name":%q,"port":81}`, service)})
	f.must(err)
	f.start(0, "1", func(o *api.RolloutOptions) {
		o.Service, o.Watch, o.NoDrain, o.Force = service, seconds(3600), true, true
	})
}

func (j *job) waits() {
	j.f.t.Helper()
	select {
	case <-j.done:
		j.f.t.Fatalf("the deploy of %s has not waited: %v", j.result.Release, j.err)
	case <-time.After(6 * time.Second):
	}
}

func TestDeployWaitsAtTheLimit(t *testing.T) {
	withInstallers(t, 1, func(t *testing.T, f *fleet) {
		f.occupy()
		if _, err := f.client(0).RolloutStart(t.Context(), request("v2")); !errors.Is(err, running.ErrLimit) {
			t.Fatalf("a plain rollout: %v", err)
		}
		f.job(0, "v2", func(r *client.DeployRequest) { r.DryRun = true }).succeeds()

		began := time.Now()
		f.job(0, "v2").fails("has not started within 20s")
		if took := time.Since(began); took < 20*time.Second || took > 21*time.Second {
			t.Errorf("it has waited for %v", took)
		}
		interrupted := f.job(0, "v2")
		interrupted.waits()
		interrupted.cancel()
		interrupted.fails("context canceled")

		older := f.job(0, "v2")
		older.waits()
		newer, repeated := f.job(0, "v3"), f.job(0, "v3")
		older.fails("replaced by a newer one, of v3")
		newer.waits()
		f.control(0, api.RolloutAbort)
		newer.succeeds()
		repeated.succeeds()
		f.ordered("deploy")

		f.startOther()
		f.job(0, "", undoing).succeeds()
		restart := f.job(0, "", restarting)
		restart.waits()
		f.control(0, api.RolloutAbort)
		restart.succeeds()
		f.ordered("undo,restart")

		f.startOther()
		f.change(0, func(s *server) { s.root.drift = api.DifferenceStopped })
		repair := f.job(0, "v1")
		repair.waits()
		f.control(0, api.RolloutAbort)
		repair.succeeds()
		f.ordered("repair")
	})
}
