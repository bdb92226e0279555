package registry

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestTimeouts(t *testing.T) {
	t.Parallel()
	const path = `"check":{"http":"/","interval":"2s"}`
	results := map[string]service.Status{
		"pass": service.Passing, "error": service.Critical, "hang": check.TimedOut, "late": check.Late,
	}
	replica := func(status service.Status) *view.Snapshot {
		return &view.Snapshot{Members: []*view.Member{{Name: "b", Registered: []service.Instance{{ID: "web", Name: "Web", Status: status}}}}}
	}
	for n, tt := range []struct {
		fields, steps string
		kept          bool
	}{
		{path, "pass hang", true},
		{`"check":{"tcp":"80","interval":"2s"}`, "pass hang", true},
		{`"check":{"http":"http://127.0.0.1/","interval":"2s"}`, "pass hang", false},
		{path, "hang", false},
		{path, "pass hang 4m50s", true},
		{path, "pass hang 4m58s", false},
		{path, "pass hang error", false},
		{path, "pass hang error hang", false},
		{`"check":{"http":"/","interval":"2s","failures_before_critical":4}`, "pass error hang 10s", false},
		{`"check":{"http":"/","interval":"2s","success_before_passing":4}`, "error pass hang", false},
		{`"checks":[{"http":"/","interval":"2s"},{"ttl":"1m","status":"passing"}]`, "pass hang", true},
		{`"checks":[{"http":"/","interval":"2s"},{"ttl":"1m","status":"passing"}]`, "pass hang 1m", false},
		{path, "pass hang promotion", false},
		{path, "pass promotion hang", false},
		{path, "pass hang promotion pass hang", true},
		{path, "pass hang restart hang", false},
		{path, "restart pass hang", true},
		{path + `,"keep_critical":"0s"`, "pass hang", false},
		{path + `,"keep_critical":"0s"`, "restart pass hang", false},
		{path + `,"keep_critical":"1m"`, "pass hang 1m", false},
		{path + `,"keep_critical":"1h"`, "restart pass hang promotion 10m", true},
		{path, "pass late 8m", true},
		{path, "late", false},
		{path, "pass error late", false},
		{path, "pass late 8m hang 4m50s", true},
		{path, "pass late 8m hang 4m58s", false},
		{path, "pass hang 6m late", true},
		{path, "pass late promotion late", true},
		{path, "pass late promotion hang", false},
		{path + `,"weights":{"passing":1,"warning":0}`, "pass late", true},
		{path + `,"keep_critical":"0s"`, "pass late", false},
		{path + `,"keep_critical":"1h"`, "pass late", true},
		{`"checks":[{"http":"/","interval":"2s"},{"ttl":"1m","status":"passing"}]`, "pass 1m late", false},
	} {
		onNode(t, fmt.Sprint(n, " ", tt.steps), func(n *node) {
			var result atomic.Value
			result.Store(service.Critical)
			n.probe = func(string) service.Status { return result.Load().(service.Status) }
			n.restartAfter(0)
			n.must(n.register(`{"name":"web","port":80,` + tt.fields + `}`))
			for step := range strings.FieldsSeq(tt.steps) {
				switch wait, err := time.ParseDuration(step); {
				case err == nil:
					time.Sleep(wait)
				case step == "restart":
					n.restartAfter(0)
				case step == "promotion":
					n.NoteTakeovers("", replica(service.Critical), replica(service.Passing), func(string) bool { return true })
				default:
					result.Store(results[step])
					time.Sleep(3 * time.Second)
				}
			}
			n.lock.Lock()
			defer n.lock.Unlock()
			late := tt.kept && result.Load() == check.Late
			if i := n.instances[0]; i.Status != service.Critical || i.KeepCritical != tt.kept || i.Late != late || i.Weight == 0 {
				n.t.Errorf("got %+v, want KeepCritical %t and Late %t", i, tt.kept, late)
			}
		})
	}
}

func TestTimeoutOfAnyCheckIsNoRejection(t *testing.T) {
	t.Parallel()
	const withHost = `{"http":"http://127.0.0.1/","interval":"2s","timeout":"1s"}`
	for n, tt := range []struct {
		checks, steps string
		want          bool
	}{
		{withHost, "pass hang", true},
		{withHost, "error hang", true},
		{withHost, "pass error", false},
		{withHost, "pass hang error", false},
		{withHost, "hang pass", false},
		{`{"grpc":"127.0.0.1:80","interval":"2s","timeout":"1s"}`, "pass hang", true},
		{`{"ttl":"8s","status":"passing"}`, "pass pass", true},
		{withHost + `,{"ttl":"8s","status":"passing"}`, "pass error", false},
	} {
		onNode(t, fmt.Sprint(n, " ", tt.steps), func(n *node) {
			var step atomic.Value
			step.Store("error")
			n.probe = func(string) service.Status {
				switch step.Load() {
				case "pass":
					return service.Passing
				case "hang":
					time.Sleep(time.Second)
				}
				return service.Critical
			}
			n.restartAfter(0)
			n.must(n.register(`{"name":"web","port":80,"checks":[` + tt.checks + `]}`))
			for s := range strings.FieldsSeq(tt.steps) {
				step.Store(s)
				time.Sleep(6 * time.Second)
			}
			n.lock.Lock()
			defer n.lock.Unlock()
			if i := n.instances[0]; i.Unanswered != tt.want || i.KeepCritical {
				n.t.Errorf("got %+v, want Unanswered %t", i, tt.want)
			}
		})
	}
}
