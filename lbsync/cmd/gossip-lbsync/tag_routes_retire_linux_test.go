package main

import (
	"os"
	"testing"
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
