package config

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/route"
)

const withRoutes = `source "gossip" {}
service "routes" { routes = ["example.com"] }
service "*" {}
target "haproxy" "edge" {
  config = "main"
  file { dest = "dest" }
  runtime { socket = "admin" }
  reload { master = "master" }
  backend "routes" { service = "routes" }
}
`

func TestPatternsAreChecked(t *testing.T) {
	for _, c := range []struct{ old, edit, want string }{
		{`["example.com"]`, `[]`, "routes is empty"},
		{`"example.com"`, `"*.example.com"`, "want a domain"},
		{`"*" {}`, `"*" { failover = true }`, "neither failover nor select"},
		{`"*" {}`, `"more" { routes = ["example.org"] }`, "has routes already"},
		{`service = "routes"`, `service = "*"`, "only a template target"},
		{`runtime { socket = "admin" }`, ``, "with runtime and reload"},
		{`{ service = "routes" }`, "{\nservice = \"routes\"\nmode = \"tcp\"\n}", `mode = "http"`},
	} {
		_, err := Parse("lbsync.hcl", []byte(strings.Replace(withRoutes, c.old, c.edit, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.edit, err, c.want)
		}
	}
}

func TestExpandMapsOnlyOwners(t *testing.T) {
	cfg, err := Parse("lbsync.hcl", []byte(withRoutes))
	if err != nil {
		t.Fatal(err)
	}
	table := route.Table{
		Claims:   []route.Claim{{Service: "a", Route: "example.com", Number: 1}, {Service: "b", Route: "example.com", Number: 3}},
		Owners:   map[string]string{"example.com": "b", "example.com/x": "c"},
		Backends: []int{1, 2, 3},
	}
	h := cfg.Expand(route.Table{Backends: []int{9}}).Expand(table).Targets[0].HAProxy

	var services []string
	for _, b := range h.Backends {
		services = append(services, b.Name+"="+b.Service)
	}
	wantServices := []string{"routes=routes", "routes:1=a@example.com", "routes:2=routes", "routes:3=b@example.com"}
	wantRoutes := map[string]string{"example.com": "routes:3", "example.com/x": "routes"}
	if !slices.Equal(services, wantServices) || !maps.Equal(h.Routes, wantRoutes) || len(cfg.Targets[0].HAProxy.Backends) != 1 {
		t.Errorf("got %q, %v", services, h.Routes)
	}
}
