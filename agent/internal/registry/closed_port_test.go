package registry

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
)

func TestClosedPortIsALastResort(t *testing.T) {
	t.Parallel()
	const script = `"check":{"args":["ping"],"interval":"2s"}`
	const withTTL = `"checks":[{"args":["ping"],"interval":"2s"},{"ttl":"1m","status":"passing"}]`
	const slowToPass = `"check":{"args":["ping"],"interval":"2s","success_before_passing":4}`
	results := map[string]service.Status{
		"pass": service.Passing, "warn": service.Warning, "error": service.Critical, "closed": check.PortClosed,
	}
	for n, tt := range []struct {
		fields, steps string
		status        service.Status
		kept          bool
	}{
		{script, "pass warn", service.Warning, false},
		{script, "pass closed", service.Critical, true},
		{script, "pass closed 20m", service.Critical, true},
		{script, "closed", service.Critical, true},
		{script, "pass closed error", service.Critical, false},
		{script, "pass closed pass", service.Passing, false},
		{script, "pass closed restart", service.Critical, true},
		{script, "pass closed evict", service.Critical, false},
		{script + `,"keep_critical":"0s"`, "pass closed", service.Critical, false},
		{script + `,"keep_critical":"1m"`, "pass closed 2m", service.Critical, true},
		{script + `,"keep_critical":"1m"`, "pass closed 2m error", service.Critical, false},
		{script + `,"keep_critical":"1m"`, "pass closed error", service.Critical, true},
		{script + `,"keep_critical":"1m"`, "pass closed error 1m", service.Critical, false},
		{withTTL, "pass closed", service.Critical, true},
		{withTTL, "pass closed 1m", service.Critical, false},
		{slowToPass, "closed pass", service.Critical, true},
		{`"check":{"args":["ping"],"interval":"2s","failures_before_critical":4}`, "pass closed", service.Passing, false},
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
				case step == "evict":
					lease, err := n.Lease([]string{"web"})
					n.must(err)
					lease.Evict()
				default:
					result.Store(results[step])
					time.Sleep(3 * time.Second)
				}
			}

			synctest.Wait()
			n.lock.Lock()
			defer n.lock.Unlock()
			i := n.instances[0]
			if i.Status != tt.status || i.KeepCritical != tt.kept {
				n.t.Errorf("got %+v, want %s and KeepCritical %t", i, tt.status, tt.kept)
			}
			if tt.steps == "closed" && !strings.Contains(i.Output, check.PortClosedReason) {
				n.t.Errorf("the output %q lacks the reason", i.Output)
			}
		})
	}
}
