//go:build long

package main

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestTagRoutePrefersTheOwnZone(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.check(s.client.UpdateTags(t.Context(), map[string]string{service.TagZone: "a"}, nil))
	s.start()
	s.routes("shop.example.com/", "web")
	worker := s.worker()

	shop := func(answer string) instance {
		return instance{
			Name: "shop", Port: portOfServer(lbtest.Web(t, answer)), Tags: []string{"route=shop.example.com"},
			Meta: map[string]string{service.MetaPreferZone: "1"},
		}
	}
	register(t, s.client, shop("near"))
	s.routes("shop.example.com/", "near")

	stop := s.only("shop.example.com/", "near")
	_, far := s.join("far")
	register(t, far, shop("far"))
	s.prints("w=100 backup", "status")
	s.prints("the zone of this load balancer has enough instances", "why", "shop", "far")
	stop()

	drain := func(on bool) {
		s.check(s.client.ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "shop", Drain: true, On: on}))
	}
	stop = s.only("shop.example.com/", "near", "far")
	drain(true)
	s.routes("shop.example.com/", "far")
	drain(false)
	s.routes("shop.example.com/", "near")
	stop()
	if s.worker() != worker {
		t.Error("HAProxy was reloaded")
	}
}
