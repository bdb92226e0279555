package containers

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// registerAsLastVersion registers instances with a route, as 0.11.0 does. names are by port. Their process has
// ended, as after a reboot.
func (h *host) registerAsLastVersion(container string, names map[int]string) {
	for port, name := range names {
		text := fmt.Appendf(nil, `{"id": "docker:%s:%d", "name": %q, "port": 1, "tags": ["route=a"],
			"meta": {"gossip-process": "1:1:boot"}, "check": {"id": "container:docker:%[1]s:%[2]d", "ttl": "1m"}}`, container, port, name)
		_, err := h.client.ServiceRegister(h.t.Context(), api.ServiceRegisterRequest{Definition: text})
		h.must(err)
	}
}

func TestUpgradeKeepsNameAndRoute(t *testing.T) {
	t.Parallel()
	settings := []string{"NAME=shop", "TAGS=route=a", "90/tcp", "90_NAME=admin"}
	h := newHost(t, nil)
	h.stopWatcher()
	c := h.run("shop", settings...)
	h.registerAsLastVersion("shop", map[int]string{80: "shop-80", 90: "admin"})

	const kept = "80 shop-80 [route=a] passing, 90 admin [route=a] passing"
	h.startWatcher()
	h.awaitInstances("shop", kept)
	h.awaitWarning(codes.ContainersOldLabels, "*docker:shop:80 on web-1*SERVICE_80_NAME=shop-80*SERVICE_80_TAGS*")
	rows, err := Explain(t.Context(), h.client, h.dial)
	if err != nil || !slices.ContainsFunc(rows, func(r Row) bool { return strings.Contains(r.Reason, "SERVICE_90_TAGS") }) {
		t.Errorf("got %+v, %v", rows, err)
	}

	c = h.recreate(c, func() {
		h.await("*has not started)")
		h.stopWatcher()
		h.stopAgent()
		h.startAgent()
		h.startWatcher()
	}, settings...)
	h.awaitInstances("shop", kept)

	h.recreate(c, func() {}, "80_NAME=shop-80", "80_TAGS=route=a", "90/tcp", "90_NAME=admin")
	h.awaitInstances("shop", "80 shop-80 [route=a] passing, 90 admin [] passing")
	h.awaitWarning(codes.ContainersOldLabels, "")
}

// oldLabels are settings whose results differ between 0.11.0 and a new host.
var oldLabels = map[string]struct {
	settings    string
	names       map[int]string // from 0.11.0
	kept, fresh string
}{
	"a suffix": {"NAME=shop TAGS=route=a 90/tcp 90_IGNORE=1", map[int]string{80: "shop-80"},
		"80 shop-80 [route=a] passing", "80 shop [route=a] passing"},
	"a route": {"NAME=shop TAGS=route=a 90/tcp", map[int]string{80: "shop-80", 90: "shop-90"},
		"80 shop-80 [route=a] passing, 90 shop-90 [route=a] passing", "80 shop-80 [] critical, 90 shop-90 [] critical"},
}

// runReplica runs a container of a service in the Compose project "p".
func (h *host) runReplica(service string, number int, settings string) *fakeContainer {
	c := h.create(fmt.Sprint("p-", service, "-", number), strings.Fields(settings)...)
	h.locked(func() {
		c.Config.Labels["com.docker.compose.project"] = "p"
		c.Config.Labels["com.docker.compose.service"] = service
	})
	h.start(c)
	return c
}

func TestReplicasKeepTheSameRules(t *testing.T) {
	t.Parallel()
	for name, tt := range oldLabels {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, nil)
			h.stopWatcher()
			first := h.runReplica("web", 1, tt.settings)
			h.registerAsLastVersion("p-web-1", tt.names)
			h.startWatcher()
			h.awaitInstances("p-web-1", tt.kept)

			second := h.runReplica("web", 2, tt.settings)
			h.awaitInstances("p-web-2", tt.kept)
			other := h.runReplica("api", 1, tt.settings)
			h.awaitInstances("p-api-1", tt.fresh)

			// As in 'docker compose down', and 'up'.
			for _, c := range []*fakeContainer{first, second, other} {
				h.remove(c)
				h.awaitInstances(c.ShortName(), "")
			}
			h.runReplica("web", 1, tt.settings)
			h.awaitInstances("p-web-1", tt.kept)
		})
	}
}

func TestRulesOutliveTheContainer(t *testing.T) {
	t.Parallel()
	for name, tt := range oldLabels {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, nil)
			cycle := func(settings, want string) {
				t.Helper()
				c := h.run("unit", strings.Fields(settings)...)
				h.awaitInstances("unit", want)
				h.awaitFormer(0)
				h.remove(c)
				h.await("")
			}
			// The container is gone before this version sees it.
			upgrade := func() {
				h.stopWatcher()
				h.registerAsLastVersion("unit", tt.names)
				h.startWatcher()
				h.await("")
				h.awaitFormer(len(tt.names))
			}

			upgrade()
			cycle(tt.settings, tt.kept)
			h.stopWatcher()
			h.stopAgent()
			h.startAgent()
			c := h.run("unit", strings.Fields(tt.settings)...)
			rows, err := Explain(t.Context(), h.client, h.dial)
			if err != nil || rows[0].Service != "shop-80" || strings.Contains(rows[0].Reason, "refused") {
				t.Errorf("got %+v, %v", rows, err)
			}
			h.startWatcher()
			h.awaitInstances("unit", tt.kept)
			h.remove(c)
			h.await("")

			// Labels that need no old rule end the memory, also for a port that they leave out.
			cycle("80_NAME=shop-80 80_TAGS=route=a 90/tcp", "80 shop-80 [route=a] passing")
			cycle(tt.settings, tt.fresh)

			upgrade()
			h.stopWatcher()
			_, err = Withdraw(t.Context(), h.client, false)
			h.must(err)
			h.startWatcher()
			cycle(tt.settings, tt.fresh)
		})
	}
}

func (h *host) awaitFormer(want int) {
	h.t.Helper()
	var resp api.ContainersReportResponse
	agenttest.Poll(h.t, fmt.Sprint(want, " former instances"), func() bool {
		var err error
		resp, err = h.client.ContainersReport(h.t.Context(), api.ContainersReportRequest{})
		h.must(err)
		return len(resp.Former) == want
	}, func() string { return fmt.Sprint(resp.Former) })
}
