package registry

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// ended is a container whose process has ended. Package containers tests those that run.
const ended = `{"name":"web","port":80,"meta":{"gossip-process":""},"check":{"id":"container:web","ttl":"1m"}}`

func TestContainerChecks(t *testing.T) {
	t.Parallel()
	report := func(n *node) {
		_, unknown := n.ReportContainers([]api.ContainerState{{ID: "web"}, {ID: "other"}})
		if !slices.Equal(unknown, []string{"other"}) {
			n.t.Errorf("unknown are %q", unknown)
		}
	}
	containerCheck := func(n *node) Check { return n.Checks()[0] }

	onNode(t, "an empty identity is dead, also after a restart", func(n *node) {
		n.must(n.register(ended))
		report(n)
		n.is(service.Critical)
		n.restartAfter(0)
		n.is(service.Critical)
		n.lock.Lock()
		defer n.lock.Unlock()
		if n.statuses[service.Passing] {
			n.t.Error("the instance has passed")
		}
	})

	onNode(t, "the process check cannot be deleted or replaced", func(n *node) {
		n.must(n.register(ended))
		report(n)
		if err := n.DeregisterCheck("gossip-process:web"); !errors.Is(err, ErrUnknown) {
			n.t.Errorf("got %v", err)
		}
		own := definition.Check{ID: "gossip-process:web", ServiceID: "web", TTL: time.Hour, Status: service.Passing}
		own.Complete()
		n.must(n.RegisterCheck(own))
		n.is(service.Critical)
	})

	onNode(t, "the last state outlasts a silent watcher", func(n *node) {
		expect := func(unwatched bool) {
			n.t.Helper()
			n.is(service.Critical) // for its process
			c := containerCheck(n)
			n.lock.Lock()
			defer n.lock.Unlock()
			if c.Result.Status != service.Passing || n.instances[0].Detail.Unwatched != unwatched {
				n.t.Errorf("got %+v and %+v, want unwatched %t", c.Result, n.instances[0].Detail, unwatched)
			}
		}
		n.must(n.register(ended))
		report(n)
		time.Sleep(59 * time.Second)
		expect(false)
		time.Sleep(2 * time.Second)
		expect(true)
		n.restartAfter(time.Hour)
		expect(true)
		report(n)
		time.Sleep(time.Second)
		expect(false)
	})
}
