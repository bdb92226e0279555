package balancer

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

func TestDifferentHostNames(t *testing.T) {
	for name, c := range map[string]struct {
		lb, web, second string // names of the load balancer on lb, and of two on web
		status          view.Status
		want            string
	}{
		"equal":            {"shop api", "api shop", "", view.StatusAlive, ""},
		"one lacks a name": {"shop api", "shop", "", view.StatusAlive, "warn load balancer on web: it shares shop with lb, but lacks api;"},
		"both lack a name": {"shop api", "shop www", "", view.StatusAlive,
			"warn load balancer on lb: it shares shop with web, but lacks www;warn load balancer on web: it shares shop with lb, but lacks api;"},
		"unrelated":       {"shop api", "www", "", view.StatusAlive, ""},
		"no names":        {"shop api", "", "", view.StatusAlive, ""},
		"two on a member": {"shop api", "shop", "api", view.StatusAlive, ""},
		"removed":         {"shop api", "shop", "", view.StatusLeft, ""},
		"too many":        {"shop" + strings.Repeat(" api", maxHostBytes), "shop", "", view.StatusAlive, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.detach()
				report := func(b *Balancers, name, hosts string) {
					questions, _, err := b.Attach(api.BalancerRequest{Name: name, Services: []string{"www"}, Reports: true})
					if err == nil {
						err = b.Record(api.BalancerAnswer{Name: name, ID: (<-questions).ID, Done: true, Hosts: api.ListOf(strings.Fields(hosts)...)})
					}
					if err != nil {
						t.Fatal(err)
					}
					time.Sleep(reportInterval)
					b.publishProblems()
				}
				report(r.lb, "edge", c.lb)
				report(r.web, "edge", c.web)
				report(r.web, "second", c.second)
				r.publish()
				r.setStatus(c.status)
				var got string
				for _, f := range r.web.Examine(t.Context(), func(string) bool { return false }, true) {
					got += fmt.Sprintf("%s %s;", f.Level, f.Text)
				}
				if got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
