package check

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func TestRecheckDiscardsARunInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		r := New(Config{Log: hclog.NewNullLogger()})
		defer func() { _ = r.Stop(context.Background()) }()
		r.probe = func(context.Context, definition.Check) outcome {
			if broken.Load() {
				return outcome{status: service.Critical}
			}
			time.Sleep(5 * time.Second)
			return outcome{status: service.Passing}
		}
		r.Set([]definition.Check{{ID: "c", Type: definition.TypeTCP, Interval: time.Hour}})
		time.Sleep(2 * time.Second)
		broken.Store(true)
		next := r.Next()
		r.Recheck("c")
		<-next
		if got := r.Results()["c"].Raw; got != service.Critical || r.Runs() != 1 {
			t.Errorf("got %q after %d runs", got, r.Runs())
		}
	})
}

func TestAFailureDoesNotImproveTheStatus(t *testing.T) {
	t.Parallel()
	def := definition.Check{SuccessBeforePassing: 2, FailuresBeforeWarning: 1, FailuresBeforeCritical: 3}
	var tr tracker
	for _, result := range []service.Status{service.Critical, service.Passing, service.Critical} {
		if tr.threshold(def, result); tr.status != service.Critical {
			t.Fatalf("got %s after %s", tr.status, result)
		}
	}
}
