package containers

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/docker"
)

// manyPorts returns the settings of a container with a name and a number of ports.
func manyPorts(name string, count int) []string {
	settings := []string{"NAME=" + name, "CHECK_INTERVAL=1h"}
	for n := 1; n < count; n++ {
		settings = append(settings, fmt.Sprint(1000+n, "/tcp"))
	}
	return settings
}

func TestHungInspectionsDelayNoOtherContainer(t *testing.T) {
	h, shop := withShop(t, nil)
	for n := range 10 {
		c := h.create(fmt.Sprint("hung-", n), "NAME=hung")
		h.locked(func() { c.hangs = true })
		h.start(c)
	}

	// No inspection has timed out before both changes have arrived.
	h.run("new", "NAME=new")
	h.change(shop, "kill 15", nil)
	h.await("new *; " + stopped)
	h.awaitFailure("")
	h.await("new passing; " + stopped)

	if testing.Short() {
		t.Attr("short", "shortened")
		return
	}
	h.awaitFailure("*cannot inspect the container hung-*")
}

func TestLargeContainerDelaysNoOther(t *testing.T) {
	h, shop := withShop(t, nil)
	registered := func() int {
		return len(slices.DeleteFunc(h.services(), func(s api.LocalService) bool { return !strings.HasPrefix(s.ID, "docker:large:") }))
	}

	// The agent answers slowly, so the large container would take over 10 s.
	h.slowAgent.Store(true)
	h.run("large", manyPorts("large", 256)...)
	agenttest.Poll(t, "the first registration", func() bool { return registered() > 0 }, h.state)
	h.run("new", "NAME=new")
	h.change(shop, "kill 15", nil)
	h.await("*new passing; " + stopped)
	if registered() == 256 {
		t.Error("the other containers have waited for all registrations")
	}
}

func TestTooManyInstances(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	h.run("large", manyPorts("large", 1000)...)
	h.await("large:1001 critical (container: the labels ask for 1000 instances, and a container can have 256; *_NAME)")
}

func TestLargeList(t *testing.T) {
	t.Parallel()
	other := map[string]any{"Id": "other", "Labels": map[string]string{"text": strings.Repeat("x", 1<<20)}}
	h := newHost(t, func(h *host) {
		h.dropEvents = true
		h.run("shop", "NAME=shop")
		h.onList = func(_ *http.Request, list *[]map[string]any) {
			*list = append(slices.Repeat([]map[string]any{other}, 17), *list...)
		}
	})
	h.await(passing)
}

func TestSlowList(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	t.Parallel()
	h := newHost(t, func(h *host) {
		h.dropEvents = true
		h.run("shop", "NAME=shop")
		h.onList = func(*http.Request, *[]map[string]any) { time.Sleep(docker.AnswerTimeout + time.Second) }
	})
	h.await(passing)
}

func TestEventsOvertakeAList(t *testing.T) {
	h, shop := withShop(t, func(h *host) { h.timing.list = 50 * time.Millisecond })
	old := h.create("old", "NAME=old")

	// Each list waits until the test takes it.
	asked := make(chan struct{})
	answers := make(chan struct{})
	h.locked(func() {
		h.onList = func(r *http.Request, _ *[]map[string]any) {
			for _, step := range []chan struct{}{asked, answers} {
				select {
				case step <- struct{}{}:
				case <-r.Context().Done():
				}
			}
		}
	})
	<-asked

	h.remove(old)
	h.run("new", "NAME=new")
	h.change(shop, "kill 15", nil)
	h.await("new passing; " + stopped)

	<-answers
	<-asked
	h.is("new passing; " + stopped)
}

// An update must not end before it has seen a container that started during its command.
func TestUpdateWaitsForALateContainer(t *testing.T) {
	h, _ := withShop(t, func(h *host) { h.timing.settle = time.Hour })
	late := h.create("late", "NAME=shop", "CHECK_HTTP=/") // its port speaks no HTTP
	err := h.update("shop", 2*time.Second, func() {
		before := h.counts()["inspect"]
		h.locked(func() { late.hangs = true })
		h.start(late)
		agenttest.Poll(t, "its inspection", func() bool { return h.counts()["inspect"] > before }, h.state)
	})
	if err == nil {
		t.Error("the update has succeeded")
	}
}

func TestClosedIdleConnection(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	h, _ := withShop(t, func(h *host) { h.timing.retry = time.Hour })
	h.awaitRequests("events", int(3*idleTimeout/2/h.timing.poll))
	h.run("new", "NAME=new")
	h.await("new passing; " + passing)
}
