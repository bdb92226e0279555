package clustertest

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
)

// WithServices runs a test with agents that each offer the service web.
func WithServices(t *testing.T, agents int, change func(*agent.Config), test func(*testing.T, *Cluster)) {
	Simulate(t, func(t *testing.T) {
		c := New(t)
		defer c.End()
		for i := range agents {
			c.StartNth(i, change)
			if err := c.Register(i, `{"name": "web", "check": {"ttl": "1000h", "status": "passing"}}`); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		test(t, c)
	})
}

// Register registers a service on an agent. The definition is JSON.
func (c *Cluster) Register(i int, definition string) error {
	_, err := c.Nth(i).Session().ServiceRegister(c.T.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
	return err
}

// FailCheck makes the service web of an agent critical.
func (c *Cluster) FailCheck(i int) {
	c.T.Helper()
	if _, err := c.Nth(i).Session().CheckUpdate(c.T.Context(), api.CheckUpdateRequest{ID: "service:web", Status: "critical"}); err != nil {
		c.T.Fatal(err)
	}
}

// WebStatus returns the status of the service web of a member, or "".
func WebStatus(snap *view.Snapshot, member int) string {
	if m, ok := snap.Member(inmemory.Name(member)); ok {
		for _, i := range m.Registered {
			if i.ID == "web" {
				return string(i.Status)
			}
		}
	}
	return ""
}

// EachRevision calls check with the views of an agent until it stops.
func EachRevision(a *Agent, check func(*view.Snapshot)) {
	go func() {
		for {
			snap, changed := a.View().Watch()
			check(snap)
			select {
			case <-changed:
			case <-a.Done():
				return
			}
		}
	}()
}
