package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

func TestDampedServerIsAWarning(t *testing.T) {
	t.Parallel()
	for _, instance := range []bool{true, false} {
		bubble(t, &fakeTarget{cfg: www()}, time.Minute, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
			members := []api.Member{member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive")}
			for i := range members {
				members[i].Tags = nil
				members[i].Registered = []service.Instance{{ID: "web", Name: "web", Port: 80, Weight: 1, Status: service.Passing}}
			}
			members[1].Registered[0].Flapping, members[1].Damped = instance, !instance
			src.members(members...)
			time.Sleep(time.Minute)
			answer := loop.Answer(api.BalancerQuestion{ID: 1, Node: "b", Service: "web", Instances: []string{"web"}, Serving: true})
			if !answer.Done || !strings.Contains(answer.Text, "flapping") {
				t.Errorf("instance %v: got %v, %q", instance, answer.Done, answer.Text)
			}
		})
	}
}

func TestDrainOfAServiceInAnotherCaseIsAwaited(t *testing.T) {
	t.Parallel()
	bubble(t, &fakeTarget{cfg: www()}, time.Minute, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
		a := member("a", "10.0.0.1:80", "alive")
		a.Tags = nil
		a.Registered = []service.Instance{{ID: "Web", Name: "Web", Port: 80, Weight: 1, Status: service.Passing}}
		src.members(a)
		time.Sleep(time.Minute)

		drain := api.BalancerQuestion{ID: 1, Node: "a", Service: "Web", Instances: []string{"Web"}}
		if answer := loop.Answer(drain); answer.Done {
			t.Error("a drain is confirmed before it has arrived")
		}
	})
}
