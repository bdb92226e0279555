package install

import (
	"encoding/json"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestOnlyAHealthcheckThatHasPassedCounts(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.when("app", func(c *compose.Container) { c.State.Health.Status = compose.Unhealthy })
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "the container of app is unhealthy*")

		h.all = nil
		must(h.t, os.RemoveAll(h.StateDir))
		h.want(h.do(protocol.ForDeploy, "v1", "b"), "[app is unhealthy*")
		h.when("app", func(c *compose.Container) { c.State.Health.Status = compose.Starting })
		for _, release := range []string{"v2", "v3"} {
			h.want(h.do(protocol.ForDeploy, release, release), "[]")
			h.want(h.running(), shopWith(release))
			h.want(h.last().Expected.Services[0].WasUnhealthy, "true")
		}
	})
}

func TestContainersThatCrashOutsideADeploy(t *testing.T) {
	t.Parallel()
	const log = "the container of app has exited with 1: log of shop:v1"
	for _, tt := range []struct {
		name, state, want string
		worker, closed    bool
		took              time.Duration
	}{
		{name: "an exit", closed: true, state: `{"Status": "exited", "Running": false, "ExitCode": 1}`, want: log},
		{name: "an exit with 0", closed: true, state: `{"Status": "exited", "Running": false}`, want: "the container of app has exited: log of shop:v1"},
		{name: "restarts", closed: true, state: `{"Status": "restarting", "ExitCode": 1}`, want: log, took: startWatch},
		{name: "a slow start", closed: true, state: `{}`, want: "[]", took: startWatch},
		{name: "an open port", state: `{}`, want: "[]"},
		{name: "a worker beside an open port", worker: true, state: `{"Status": "restarting", "ExitCode": 1}`, want: log, took: startWatch},
		{name: "a worker that exits with 0", worker: true, state: `{"Status": "restarting"}`, want: "[]", took: startWatch},
		{name: "a port in use", state: `{"Status": "created", "Error": "in use"}`, want: "*app cannot start: in use"},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Log(tt.name)
			h, start := newFakeHost(t, true), time.Now()
			if h.closed = tt.closed; !tt.worker {
				h.write(h.Compose, `{name: web, services: {app: {image: "shop:${RELEASE}"}}}`)
			}
			h.when("app", func(c *compose.Container) { must(t, json.Unmarshal([]byte(tt.state), &c.State)) })
			h.want(h.do("", "v1", ""), tt.want)
			h.want(time.Since(start).Truncate(time.Second), tt.took.String())
		})
	}
}

func TestEarlyCrashOutsideADeploy(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]string{"exporter": "[]", "shop:${RELEASE}": "the container of metrics has exited*"} {
		withKey(t, func(h keyedHost) {
			h.when("metrics", exitWithError)
			added := `  metrics: {image: "` + image + `", restart: always, depends_on: {app: {condition: service_started}}}`
			h.want(h.send("", h.seal("a", "  worker:", added+"\n  worker:"), ""), want)
		})
	}
}
