package desired

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestServersOfOtherSites(t *testing.T) {
	t.Parallel()
	web := func(id string, priority uint16) []service.Instance {
		return []service.Instance{{ID: id, Name: "web", Port: 80, Weight: 1, Priority: priority, Status: service.Passing}}
	}
	local := api.Member{Name: "a.us", Addr: []byte{10, 0, 0, 1}, Status: api.StatusAlive, Registered: web("web", 1<<14)}
	for _, tt := range []struct{ node, site, id, name, why string }{
		{"b", "us", "web", `b\.us`, ""},
		{"b", "us", "east", `b-east\.us`, ""},
		{"b", "us-east", "web", `b\.us-east`, ""},
		{"b", "us", "x y", `b-x_y-[0-9a-f]{12}\.us`, ""},
		{strings.Repeat("b", 128), "us", "web", `b{112}-[0-9a-f]{12}\.us`, ""},
		{"a", "us", "web", "", "another member or instance has the name a.us"},
		{"b@c", "us", "web", "", `its name has "@"`},
		{"b", "u s", "web", "", `its name has " "`},
	} {
		remote := api.Member{
			Name: tt.node + "@" + tt.site, Site: tt.site, External: true, Addr: []byte{10, 1, 0, 1}, Status: api.StatusAlive, Registered: web(tt.id, 0),
		}
		list, spec := []api.Member{local, remote}, Spec{Name: "web", Published: "web"}
		if res := Evaluate(spec, list); len(res.Servers) != 1 || res.Servers[0].Backup || len(res.Rejected) > 0 {
			t.Errorf("%s without failover: %+v", remote.Name, res)
		}
		spec.Failover = true
		res := Evaluate(spec, list)
		if tt.name == "" {
			if why := Explain(spec, list, remote.Name); len(res.Servers) != 1 || !strings.Contains(why, tt.why) {
				t.Errorf("%s: %+v: %s", remote.Name, res, why)
			}
			continue
		}
		if len(res.Servers) != 2 || !res.Servers[0].Backup {
			t.Fatalf("%s: %+v", remote.Name, res)
		}
		if s := res.Servers[1]; !regexp.MustCompile("^"+tt.name+"$").MatchString(s.Name) || s.Site != tt.site || s.Member != remote.Name || s.DNSLabel != "" || s.Backup {
			t.Errorf("%s: %+v", remote.Name, s.Server)
		}
	}
}
