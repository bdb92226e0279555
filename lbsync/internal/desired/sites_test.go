package desired

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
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
		{"b", strings.Repeat("u", 128), "web", "", ""},
		{"b", "-us", "web", "", "begin with"},
		{strings.Repeat("b", 129), "us", "web", "", ""},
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

// Only the site with the traffic and the next one of the failover rule have servers.
func TestLaterSitesAreDropped(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		members          string // NODE[@SITE]/PRIORITY[,drain]
		servers, dropped string
		site             string // that has the traffic; "-" for none
		remote           int
	}{
		{"a/0 b/1", "a b", "", "", 0},
		{"a/0 u@us/1 v@us/2 x@ap/3", "a u.us v.us", "x@ap", "", 2},
		{"a/0 u@us/2 x@ap/1", "a x.ap", "u@us", "", 1},
		{"a/0 u@us/1,drain x@ap/2", "a u.us x.ap", "", "", 1},
		{"a/1 u@us/0 x@ap/2 y@sa/3", "a u.us x.ap", "y@sa", "us", 2},
		{"u@us/0 x@ap/1", "u.us x.ap", "", "us", 2},
		{"a/0,drain u@us/1 x@ap/2", "a u.us x.ap", "", "us", 2},
		{"a/0,drain u@us/1,drain", "a u.us", "", "-", 0},
	} {
		var members []api.Member
		for n, word := range strings.Fields(tt.members) {
			name, options, _ := strings.Cut(word, "/")
			_, site, _ := strings.Cut(name, "@")
			members = append(members, api.Member{
				Name: name, Site: site, Addr: []byte{10, 0, 0, byte(n + 1)}, Status: api.StatusAlive,
				Tags: map[string]string{"svc:web": "80,p=" + options},
			})
		}
		res := Evaluate(Spec{Name: "web", Published: "web", Failover: true}, members)

		var servers, dropped []string
		for _, s := range res.Servers {
			servers = append(servers, s.Name)
		}
		for _, m := range members {
			if res.Members[m.Name] == instance.Left {
				dropped = append(dropped, m.Name)
			}
		}
		if strings.Join(servers, " ") != tt.servers || strings.Join(dropped, " ") != tt.dropped {
			t.Errorf("%s: got the servers %v, and %v dropped", tt.members, servers, dropped)
		}

		site, ok := res.Site()
		if !ok {
			site = "-"
		}
		if site != tt.site || res.Remote() != tt.remote {
			t.Errorf("%s: %q has the traffic, and %d servers are remote", tt.members, site, res.Remote())
		}
	}
}
