package desired

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// ofLastVersion returns registrations of 0.11.0 for the process of running. Each text is "PORT NAME [TAG]".
func ofLastVersion(texts ...string) map[string]Registration {
	registered := map[string]Registration{}
	for _, text := range texts {
		words := strings.Fields(text)
		i := service.Instance{ID: "docker:c:" + words[0], Name: words[1], Tags: words[2:]}
		i.Meta = map[string]string{definition.ProcessMeta: "7:7:boot"}
		registered[i.ID] = Registration{Instance: i}
	}
	return registered
}

// run is a run of the container "c", and the instances that it must get.
type run struct {
	labels, ports, image string
	restarted            bool
	want                 string
}

// outline describes an instance, as in "shop-80 route=a http keeps suffix".
func outline(i Instance) string {
	words := append([]string{i.Name}, i.Tags...)
	if strings.Contains(i.Definition, `"http":`) {
		words = append(words, "http")
	}
	if i.Refused != "" {
		words = append(words, "refused")
	}
	if _, kept, found := strings.Cut(i.Kept.Notes(), "except: "); found {
		words = append(words, "keeps", kept)
	}
	return strings.Join(words, " ")
}

func TestRulesPassOnOnlyWithinTheFamily(t *testing.T) {
	t.Parallel()
	const (
		compose = ";com.docker.compose.project=p;com.docker.compose.service=web"
		hidden  = "NAME=shop;90_IGNORE=1"
	)
	for name, tt := range map[string]struct{ formerID, container, labels, want string }{
		"the same name":          {"docker:unit:80", "unit", hidden, "shop-80 keeps suffix"},
		"a replica":              {"docker:p-web-1:80", "p-web-12", hidden + compose, "shop-80 keeps suffix"},
		"Compose 1":              {"docker:p_web_1:80", "p_web_2", hidden + compose, "shop-80 keeps suffix"},
		"a temporary name":       {"docker:unit:80", "0123456789ab_unit", hidden + compose, "shop-80 keeps suffix"},
		"numbers by hand":        {"docker:p-web-1:80", "p-web-2", hidden, "shop"},
		"another service":        {"docker:p-web-2-1:80", "p-web-2", hidden + compose, "shop"},
		"another name":           {"docker:unit:80", "unit", "NAME=store;90_IGNORE=1", "store"},
		"the route of its port":  {"docker:unit:80", "unit", "NAME=shop;TAGS=route=a", "shop-80 route=a keeps route | shop-90 refused"},
		"its name on a new port": {"docker:unit:80", "unit", "80_NAME=admin;90_NAME=shop-80;TAGS=route=a", "admin refused | shop-80 refused"},
	} {
		notes := definition.KeptRules{Suffix: true, Route: true}.Notes()
		h := Host{Former: []api.FormerInstance{{ID: tt.formerID, Service: "shop-80", Notes: notes}}}
		var got []string
		for _, i := range Read(running(tt.container, tt.labels, twoPorts), member, h.Known()).Instances {
			got = append(got, outline(i))
		}
		if strings.Join(got, " | ") != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, strings.Join(got, " | "), tt.want)
		}
	}
}

func TestUpgradeTakesNothingAway(t *testing.T) {
	t.Parallel()
	const (
		withUDP    = onePort + " 53/udp=0.0.0.0:53"
		threePorts = twoPorts + " 99/tcp=0.0.0.0:5000"
		routed     = "NAME=shop;TAGS=route=a"
		bothRouted = "shop-80 route=a keeps route | shop-90 route=a keeps route"
	)
	withRange := ofLastVersion("80 shop")
	withRange["docker:c:80"].Meta["90-99_ignore"] = "1"

	for name, tt := range map[string]struct {
		registered map[string]Registration
		runs       []run
	}{
		"a suffix": {ofLastVersion("80 shop-80"), []run{
			{"NAME=shop", withUDP, "", false, "shop-80 keeps suffix"},
			{"NAME=shop;TAGS=v2", withUDP, "", true, "shop-80 v2 keeps suffix"},
			{"NAME=shop;CHECK_TTL=1s", withUDP, "", true, "shop-80 refused keeps suffix"},
			{"NAME=shop", withUDP, "", true, "shop-80 keeps suffix"},
			{"NAME=shop;80_NAME=shop-80", withUDP, "", true, "shop-80"},
			{"NAME=shop", withUDP, "", true, "shop"},
		}},
		"a new name":             {ofLastVersion("80 shop-80"), []run{{"NAME=store", withUDP, "", true, "store"}}},
		"the other port is gone": {ofLastVersion("80 shop-80"), []run{{"NAME=shop", onePort, "", true, "shop"}}},
		"a route": {ofLastVersion("80 shop-80 route=a", "90 shop-90 route=a"), []run{
			{routed, twoPorts, "", false, bothRouted},
			{routed + ";CHECK_TTL=1s", twoPorts, "", true, "shop-80 refused keeps route | shop-90 refused keeps route"},
			{routed, threePorts, "", true, bothRouted + " | shop-99 refused"},
			{"NAME=shop;80_TAGS=route=a", twoPorts, "", true, "shop-80 route=a | shop-90"},
			{routed, twoPorts, "", true, "shop-80 refused | shop-90 refused"},
		}},
		"both": {ofLastVersion("80 shop-80 route=a", "90 admin route=a"), []run{
			{routed + ";90_NAME=admin", twoPorts, "", false, "shop-80 route=a keeps route suffix | admin route=a keeps route"},
		}},
		"a new route": {ofLastVersion("80 shop-80", "90 admin"), []run{
			{routed + ";90_NAME=admin", twoPorts, "", true, "shop-80 refused keeps suffix | admin refused"},
		}},
		"a range": {withRange, []run{
			{"NAME=shop;90-99_IGNORE=1", onePort, "", false, "shop keeps range"},
			{"NAME=shop;90-99_IGNORE=1", onePort, "", true, "shop keeps range"},
		}},
		"labels of the image": {ofLastVersion("80 shop-80 route=a", "90 shop-90 route=a"), []run{
			{routed, twoPorts, "CHECK_HTTP=/;90_IGNORE=1", false, "shop-80 route=a keeps image route | shop-90 route=a keeps image route"},
			{routed, twoPorts, "CHECK_HTTP=/;90_IGNORE=1", true, "shop-80 route=a http keeps suffix"},
		}},
		"nothing differs": {ofLastVersion("80 shop route=a"), []run{
			{routed, onePort, "", false, "shop route=a"},
			{routed + ";90_NAME=admin", twoPorts, "", true, "shop refused | admin refused"},
		}},
		"a new host": {nil, []run{
			{"NAME=shop", twoPorts, "CHECK_HTTP=/", false, "shop-80 http | shop-90 http"},
			{"NAME=shop;90_IGNORE=1", twoPorts, "", true, "shop"},
		}},
	} {
		registered := tt.registered
		process := "7:7:boot"
		for n, r := range tt.runs {
			if r.restarted {
				process = fmt.Sprint(n, ":8:boot")
			}
			c := withImage(running("c", r.labels, r.ports), r.image)
			c.Process = process

			// A second inspection, or the next watcher, must find the same.
			for range 2 {
				var got []string
				next := map[string]Registration{}
				for _, i := range Read(c, member, registered).Instances {
					got = append(got, outline(i))
					next[i.ID] = i.Registration()
				}
				registered = next
				if strings.Join(got, " | ") != r.want {
					t.Errorf("%s, run %d:\n got %s\nwant %s", name, n, strings.Join(got, " | "), r.want)
				}
			}
		}
	}
}
