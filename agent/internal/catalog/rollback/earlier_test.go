package rollback

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

const size, subject, hintKind = 20, "m00", 2

// cluster has members with a registered service each. All but the subject run a Detector.
type cluster struct {
	members   []*view.Member
	detectors map[string]*Detector

	mu       sync.Mutex
	answer   error // of the subject
	requests int
}

func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{detectors: map[string]*Detector{}}
	services := map[string][]service.Instance{}
	for i := range size {
		name := fmt.Sprintf("m%02d", i)
		c.members = append(c.members, &view.Member{Name: name, Status: view.StatusAlive, DelegateMax: view.GossipVersion})
		services[name] = []service.Instance{{ID: "web", Name: "web"}}
	}
	for _, m := range c.members[1:] {
		st := view.NewStore(m.Name)
		st.Register(services)
		st.Publish(c.members)
		c.detectors[m.Name] = New(Config{View: st, Ask: c.ask, HintKind: hintKind, Log: hclog.NewNullLogger()})
	}
	for _, d := range c.detectors {
		go d.Run(t.Context())
	}
	synctest.Wait()
	return c
}

func (c *cluster) ask(_ context.Context, member string, kind uint8, body []byte) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests++; member == subject {
		return c.answer
	}
	if kind == hintKind {
		_, err = c.detectors[member].Answer("", body, 0)
	}
	return err
}

// answers sets the answer of the subject, and returns the number of requests since the last call.
func (c *cluster) answers(err error) (requests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answer, c.requests, requests = err, 0, c.requests
	return requests
}

func (c *cluster) announce(status view.Status, version uint8) {
	c.members = slices.Clone(c.members)
	c.members[0] = &view.Member{Name: subject, Status: status, DelegateMax: version}
	for _, d := range c.detectors {
		d.cfg.View.Publish(c.members)
	}
	synctest.Wait()
}

// listed reports whether the service of the subject counts. All agents must agree.
func (c *cluster) listed(t *testing.T) bool {
	t.Helper()
	synctest.Wait()
	n := 0
	for _, d := range c.detectors {
		n += len(d.cfg.View.Load().Members[0].Registered)
	}
	if n != 0 && n != len(c.detectors) {
		t.Fatalf("%d of %d agents list the service", n, len(c.detectors))
	}
	return n > 0
}

func TestRestartWithoutMemberEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, size)
		for _, step := range []struct {
			name         string
			knowsDigests bool
			answer       error
			listed       bool
			requests     int
		}{
			{"same release", true, nil, true, 0},
			{"silence", false, peer.ErrNoAnswer, true, 1},
			{"rollback", false, peer.ErrUnknownKind, false, 2 * (size - 1)},
			{"silence after the rollback", true, peer.ErrNoAnswer, false, 1},
			{"upgrade", true, nil, true, 2 * (size - 1)},
			{"after the upgrade", true, nil, true, 0},
		} {
			c.answers(step.answer)
			c.detectors["m07"].Compared(subject, step.knowsDigests)
			if listed := c.listed(t); listed != step.listed {
				t.Errorf("%s: listed is %v", step.name, listed)
			}
			if n := c.answers(step.answer); n != step.requests {
				t.Errorf("%s: %d requests, want %d", step.name, n, step.requests)
			}
		}
	})
}

func TestReturningMemberIsAskedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, size)
		for _, step := range []struct {
			version uint8
			answer  error
		}{{5, peer.ErrStock}, {6, nil}, {6, peer.ErrUnknownKind}, {5, peer.ErrStock}, {6, nil}} {
			c.announce(view.StatusFailed, c.members[0].DelegateMax)
			c.answers(step.answer)
			c.announce(view.StatusAlive, step.version)
			if listed := c.listed(t); listed != (step.answer == nil) {
				t.Errorf("version %d, answer %v: listed is %v", step.version, step.answer, listed)
			}
		}
	})
}

func TestLargeClusterAsksOnlyAfterAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, smallCluster+1)
		if n := c.answers(peer.ErrUnknownKind); n != 0 {
			t.Errorf("%d requests at the start", n)
		}
		late := c.detectors["m09"].cfg.View
		late.Publish(c.members[1:])
		synctest.Wait()
		c.detectors["m07"].Compared(subject, false)
		synctest.Wait()
		late.Publish(c.members)
		synctest.Wait()
		if c.detectors["m03"].Compared("m09", true); c.listed(t) {
			t.Error("the service is listed after the rollback")
		}
		c.announce(view.StatusFailed, view.GossipVersion)
		c.answers(nil)
		if c.announce(view.StatusAlive, view.GossipVersion); !c.listed(t) {
			t.Error("the service is missing after the upgrade")
		}
	})
}
