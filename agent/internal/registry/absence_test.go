package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

const primary = `{"name":"web","port":80,"keep_critical":"%s","check":{"tcp":"127.0.0.1:80","interval":"10s",
	"status":"passing","failures_before_critical":3}}`

// answers lets the checks of the next run of the agent end with a status after some time.
func (n *node) answers(status service.Status, after time.Duration) {
	n.probe = func(string) service.Status {
		time.Sleep(after)
		return status
	}
}

// serve runs a primary for long enough that its last save is older than maxAbsence.
func (n *node) serve(keepCritical string) {
	n.boot = "first"
	n.answers(service.Passing, 0)
	n.restartAfter(0)
	n.must(n.register(fmt.Sprintf(primary, keepCritical)))
	time.Sleep(20 * time.Second)
}

func TestResultsAfterAbsence(t *testing.T) {
	const slow = 5 * time.Second
	for name, tt := range map[string]struct {
		boot       string
		down, took time.Duration
		result     service.Status
		want       service.Status // for 4 s
	}{
		"quick restart":                 {"first", time.Second, slow, service.Critical, service.Passing},
		"quick restart keeps threshold": {"first", time.Second, 0, service.Critical, service.Passing},
		"unknown boot":                  {"", time.Second, slow, service.Passing, service.Passing},
		"quick reboot":                  {"second", time.Second, slow, service.Passing, service.Critical},
		"failure, check hangs":          {"first", 20 * time.Second, slow, service.Passing, service.Critical},
		"failure, no threshold":         {"first", 4 * time.Second, 0, service.Critical, service.Critical},
		"failure, still healthy":        {"first", 20 * time.Second, time.Second / 2, service.Passing, service.Passing},
		"long failure, initial status":  {"first", time.Hour, slow, service.Passing, service.Critical},
	} {
		onNode(t, name, func(n *node) {
			n.serve("0s")
			n.boot = tt.boot
			n.answers(tt.result, tt.took)
			n.restartAfter(tt.down)
			if got := n.Outdated(); got != (tt.want == service.Critical) {
				n.t.Errorf("Outdated is %t", got)
			}
			time.Sleep(slow - 2*resultWait)
			n.always(tt.want)
		})
	}
	onNode(t, "reboot just after a save", func(n *node) {
		n.serve("0s")
		n.must(n.register(fmt.Sprintf(primary, "1m"))) // the change saves the results
		n.is(service.Passing)

		n.boot = "second"
		n.answers(service.Passing, slow)
		n.restartAfter(time.Second)
		n.is(service.Critical)
	})
	onNode(t, "keep_critical waits for the result", func(n *node) {
		n.serve("10m")
		n.answers(service.Critical, slow)
		n.restartAfter(20 * time.Second)
		for _, want := range []bool{false, true} {
			if i := n.Services()[0].Instance; i.Status != service.Critical || i.KeepCritical != want {
				n.t.Errorf("got %+v, want KeepCritical %t", i, want)
			}
			time.Sleep(slow)
		}
	})
	onNode(t, "a check that needs the agent runs again", func(n *node) {
		n.serve("0s")
		listening := time.Now().Add(time.Minute + time.Second/2)
		n.probe = func(string) service.Status {
			if time.Now().Before(listening) {
				return service.Critical
			}
			return service.Passing
		}
		n.restartAfter(time.Minute)
		time.Sleep(heartbeat)
		n.is(service.Passing)
	})
}

func TestReportsAfterAReboot(t *testing.T) {
	reported := func(n *node, text string) {
		n.boot = "first"
		n.restartAfter(0)
		n.must(n.register(text))
		n.must(n.report(service.Passing))
	}
	for name, tt := range map[string]struct {
		service, boot string
		down          time.Duration
		want          service.Status
	}{
		"only the agent restarts": {ttl, "first", 5 * time.Minute, service.Passing},
		"unknown boot":            {ttl, "", time.Second, service.Passing},
		"quick reboot":            {ttl, "second", time.Second, service.Critical},
		"slow reboot":             {ttl, "second", 5 * time.Minute, service.Critical},
		"initial status":          {passingTTL, "second", time.Second, service.Critical},
	} {
		onNode(t, name, func(n *node) {
			reported(n, tt.service)
			n.boot = tt.boot
			n.restartAfter(tt.down)
			n.always(tt.want)

			// A further start in the same boot changes nothing.
			n.Stop()
			n.restartAfter(0)
			n.always(tt.want)

			n.must(n.report(service.Passing))
			n.is(service.Passing)
		})
	}
	onNode(t, "the service has its ttl for a new report", func(n *node) {
		reported(n, `{"name":"web","port":80,"check":{"ttl":"10m","deregister_critical_service_after":"1m"}}`)
		n.boot = "second"
		n.restartAfter(time.Second)
		time.Sleep(9 * time.Minute)
		n.must(n.report(service.Passing))
		n.is(service.Passing)
	})
	onNode(t, "a daily check of the node", func(n *node) {
		n.boot = "first"
		n.restartAfter(0)
		backup := definition.Check{ID: "backup", TTL: 25 * time.Hour}
		backup.Complete()
		n.must(n.register(unchecked))
		n.must(n.RegisterCheck(backup))
		n.must(n.UpdateCheck(backup.ID, service.Passing, ""))

		n.boot = "second"
		n.restartAfter(time.Hour)
		n.always(service.Passing)
	})
}

// Virtual time has no pauses, so this test begins where the agent has noticed one.
func TestResultsAfterPause(t *testing.T) {
	for name, tt := range map[string]struct {
		pause, before time.Duration // before is how long a run took
		result        service.Status
		took          time.Duration
		want          service.Status
	}{
		"healthy":            {time.Minute, 0, service.Passing, time.Second / 2, service.Passing},
		"demoted":            {time.Minute, 0, service.Critical, 0, service.Critical},
		"hangs":              {time.Minute, 0, service.Passing, 5 * time.Second, service.Critical},
		"always slow":        {time.Minute, 3 * time.Second, service.Passing, 3 * time.Second, service.Passing},
		"short, slow":        {5 * time.Second, 0, service.Passing, 5 * time.Second, service.Passing},
		"short, one failure": {5 * time.Second, 0, service.Critical, 0, service.Passing},
	} {
		onNode(t, name, func(n *node) {
			resumed := time.Now().Add(time.Minute)
			n.probe = func(string) service.Status {
				if time.Now().Before(resumed) {
					time.Sleep(tt.before)
					return service.Passing
				}
				time.Sleep(tt.took)
				return tt.result
			}
			n.restartAfter(0)
			n.must(n.register(fmt.Sprintf(primary, "0s")))
			time.Sleep(time.Minute)
			n.resume(n.t.Context(), tt.pause)
			if n.is(tt.want); tt.want == service.Passing {
				n.always(tt.want)
			}
		})
	}
}
