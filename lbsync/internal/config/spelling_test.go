package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// shops returns the members a, b and so on. Each has a service with one of the names, and the route /.
func shops(names ...string) (members []api.Member) {
	for n, name := range names {
		members = append(members, api.Member{
			Name: string(rune('a' + n)), Addr: []byte{10, 0, 0, byte(n + 1)}, Status: api.StatusAlive,
			Registered: []service.Instance{
				{ID: name, Name: name, Port: 80, Weight: 100, Status: service.Passing, Tags: []string{"route=/"}},
			},
		})
	}
	return members
}

// serversOf returns the names of the servers of a service, with spaces between them.
func serversOf(cfg *Config, name string, members []api.Member) string {
	var servers []string
	for _, s := range cfg.Services {
		if s.Name == name {
			for _, server := range desired.Evaluate(s.Spec, members).Servers {
				servers = append(servers, server.Name)
			}
		}
	}
	return strings.Join(servers, " ")
}

func TestRoutesIgnoreTheCaseOfAService(t *testing.T) {
	const twoBlocks = "service \"shop\" {}\nservice \"Shop\" {}\n"
	fresh := route.Table{}.Resume(route.Numbers{})
	separate := fresh // as a table was saved while the case counted
	separate.Next = 3
	separate.Owners = map[string]string{"example.com": "shop"}
	separate.Claims = []route.Claim{
		{Service: "Shop", Route: "example.com", Number: 1},
		{Service: "shop", Route: "example.com", Number: 2},
	}

	for name, tt := range map[string]struct {
		blocks  string
		table   route.Table
		owner   string
		members []api.Member
		want    string // the backend of the route, its servers, and the number of findings
	}{
		"both spellings":     {"", fresh, "shop", shops("Shop", "shop"), "routes:1 [a b] 0"},
		"only the other one": {"", fresh, "shop", shops("Shop"), "routes:1 [a] 0"},
		"another service":    {"", fresh, "shop", shops("shops", "shop"), "routes:1 [b] 1"},
		"a saved rival":      {"", separate, "shop", shops("Shop", "shop"), "routes:2 [a b] 0"},
		"a rewritten entry":  {"", separate, "SHOP", shops("Shop", "shop"), "routes:2 [a b] 0"},
		"a block for each":   {twoBlocks, separate, "shop", shops("Shop", "shop"), "routes:2 [b] 1"},
		"a block for one":    {"service \"Shop\" {}\n", fresh, "shop", shops("Shop", "shop"), "routes:1 [a b] 0"},
	} {
		written, err := Parse("lbsync.hcl", []byte(withRoutes+tt.blocks))
		if err != nil {
			t.Fatal(err)
		}
		entries := []api.Entry{{Key: route.Prefix + "example.com", Value: []byte(tt.owner)}}
		table, findings := tt.table.Find(written.Rules(), tt.members, entries)
		if again, _ := table.Find(written.Rules(), tt.members, entries); !again.Equal(table) {
			t.Errorf("%s: the table changes from %+v to %+v", name, table.Claims, again.Claims)
		}

		cfg := written.Expand(table)
		haproxy := cfg.Targets[0].HAProxy
		var got string
		for _, b := range haproxy.Backends {
			if b.Name == haproxy.Routes["example.com"] {
				got = fmt.Sprintf("%s [%s] %d", b.Name, serversOf(cfg, b.Service, tt.members), len(findings))
			}
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestTwoSpellingsMakeOneFirstClaim(t *testing.T) {
	rules := route.Rules{Domains: []string{"example.com"}}
	_, findings := route.Table{}.Resume(route.Numbers{}).Find(rules, shops("Shop", "shop"), nil)
	if len(findings) != 1 || findings[0].Kind != route.Free {
		t.Errorf("got %+v", findings)
	}
}

func TestAllServicesListsEachSpelling(t *testing.T) {
	written, err := Parse("lbsync.hcl", []byte(withRoutes))
	if err != nil {
		t.Fatal(err)
	}
	members := shops("Shop", "shop")
	table, _ := route.Table{}.Find(route.Rules{All: &route.All{}}, members, nil)
	cfg := written.Expand(table)
	if upper, lower := serversOf(cfg, "Shop", members), serversOf(cfg, "shop", members); upper != "a" || lower != "b" {
		t.Errorf("Shop has %q, and shop has %q", upper, lower)
	}
}
