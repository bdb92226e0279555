package install

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestRollbackStopsWhatTheDeployHasAdded(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("  db:", "  sidecar: {image: envoy, network_mode: \"service:app\"}\n  db:")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "*stopped sidecar*")
		h.want(h.running(), shopWith("v1"))
	})
}

func TestChangedServices(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("worker:", "jobs:")
		h.edit("postgres:17", "postgres:18")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[the definition of db has changed* stopped worker,*")
		h.want(h.running(), "[app/* db/postgres:17 jobs/shop:v2 proxy/nginx]")
		h.want(h.find("worker").HostConfig.RestartPolicy.Name, "no")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "*stopped jobs*")
		h.want(h.running(), shopWith("v1"))

		h.edit("db: {image", `db: {labels: {gossip.replace: "true"}, image`)
		h.edit("  proxy:", "#")
		h.want(h.do(protocol.ForDeploy, "v2", "b"), "[stopped worker, which the Compose project no longer has]")
		h.want(h.running(), "[app/* db/postgres:18 jobs/shop:v2 proxy/nginx]")
	})
}

func TestCompose1WithANewDockerStopsNothing(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("name: web\n", "") // Compose 1 prints none
		h.Project = "web"
		h.answers = map[string]string{"docker compose version": "1.29.2\n", "docker version": "26.1.5+dfsg1\n"}
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "*install Compose 2*")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "skipped")
		h.want(h.running(), shopWith("v1"))
	})
}

func TestExpectedServices(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, true)
	for text, want := range map[string]string{
		`a: {image: R}, b: {links: ["a:alias"]}, c: {network_mode: "service:b"}, d: {command: "image: R"}`: "[a:1 b:1 c:1]",
		`a: {image: R, ports: ["127.0.0.1:79-81:1/tcp"]}, b: {image: R, scale: 2}`:                         "[a:1 b:2 worker]",
		`a: {image: R, ports: [{published: 80}]}, b: {image: R, ports: [{published: 81}]}`:                 "[a:1 b:1 worker]",
		`a: {image: R}, b: {image: R, deploy: {replicas: 0}}`:                                              "[a:1 b:0]",
		`a: {image: R, depends_on: {b: {condition: service_completed_successfully}}}, b: {image: R}`:       "[a:1 b:1 one-shot]",
	} {
		p := h.parse("services: {" + strings.ReplaceAll(text, "R", compose.Marker) + "}")
		var got []string
		decided := plan.Decide(plan.Input{Wanted: p.Active()})
		required, _ := decided.Expected(plan.Outcome{Release: "v1", Port: 80})
		for _, s := range required {
			if got = append(got, fmt.Sprint(s.Name, ":", s.Replicas)); s.Worker {
				got = append(got, "worker")
			} else if s.OneShot {
				got = append(got, "one-shot")
			}
		}
		h.want(got, want)
	}
}

func TestReportHasTheFailedStartOfAnAddedContainer(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		h.want(h.send(protocol.ForDeploy, h.seal("a", "  db:", "  exporter: {image: exporter}\n  db:"), "a"), "[]")
		start := time.Now()
		crash := []observe.Event{{Kind: observe.Start, At: start}, {Kind: observe.FailedExit, At: start.Add(time.Second)}}
		h.events = map[string][]observe.Event{"exporter": crash, "worker": crash}
		h.want(h.report().FailedStarts, fmt.Sprint(map[string]time.Time{"exporter": start}))
	})
}
