package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// The load balancer sees the deletion of an entry before the removal of its tag.
func TestRetiredRouteStaysRetired(t *testing.T) {
	t.Parallel()
	const name = "shop.example.com"
	s := newRouteSite(t)
	shop := s.add("shop", "route="+name)
	stop := s.start()
	s.routes(name, "shop")
	searches := func(service string) { // a later route shows that the finder has seen the deletion
		t.Helper()
		s.add(service, "route=/"+service)
		s.routes("example.com/"+service, service)
		if owner := s.owner(name); owner != "" {
			t.Fatalf("the entry has come back for %s", owner)
		}
	}

	stopRequests := s.only(name, "shop")
	s.give(name, "")
	searches("first")

	// A load balancer without a table agrees.
	stop()
	s.check(os.RemoveAll(s.path("state")))
	s.runDaemon()
	searches("second")
	stopRequests()

	s.check(s.client.ServiceDeregister(t.Context(), shop.ID))
	s.routes(name, "web")
	searches("third")

	// A new claim does not wait. The agent records its time in whole seconds.
	s.add("next", "route="+name)
	s.routes(name, "next")
	if owner := s.owner(name); owner != "next" {
		t.Errorf("the owner is %q", owner)
	}
}

func TestAbandonedRoutesHideNoOtherProblem(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	branch := s.add("branch", "route=/branch")
	broken := s.add("broken", "route=/broken")
	s.start()
	s.routes("example.com/branch", "branch", "example.com/broken", "broken")

	for n := range 20 {
		s.give(fmt.Sprint("example.com/a", n), fmt.Sprint("gone-", n))
	}
	s.check(s.client.ServiceDeregister(t.Context(), branch.ID))
	broken.Check = map[string]any{"ttl": "1h", "status": "critical"}
	register(t, s.client, broken)

	s.routes("example.com/a7", "503", "example.com/branch", "503")
	s.reports(api.LevelFault, "balancer-route-no-instance", "21 routes answer 503")
	s.reports(api.LevelFault, "balancer-route-no-instance", "its owner broken")
	if text := s.lbsync("status").stdout; strings.Count(text, " 503, because") != 2 {
		t.Errorf("the status is\n%s", text)
	}
}
