package zone_test

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// cloudName is a valid host name, but too long for a label.
const cloudName = "web-02.abcdefghij0123456789klmnop.ax.internal.example.net"

func typedMember() *zone.Member {
	tags := []string{"env=prod", "v1.2", "url=a.b", "a b", "*", "_gossip", cloudName}
	m := live("Build_x64", "10.0.0.1",
		zone.Service{Name: "runner_x64", Port: 1, Tags: tags},
		zone.Service{Name: "web", Port: 2, Tags: tags},
		zone.Service{Name: "api.v2", Port: 3},
		zone.Service{Name: "x86", Port: 4},
		zone.Service{Name: cloudName, Port: 5},
	)
	m.Tags = map[string]string{"app.env": "a:b", "arch": "linux_x64", "dc": "eu", "host": cloudName}
	return m
}

func TestNamesResolveAsTyped(t *testing.T) {
	t.Parallel()
	const addr, target = "0 A 10.0.0.1", " build_x5fx64.node.gossip."
	cfg := zone.Config{Alt: []string{"consul"}}
	z := configured(t, cfg, typedMember()).WithSites(zone.Sites{})

	for _, origin := range []string{"gossip", "dc1.gossip", "consul", "dc1.consul"} {
		for _, name := range []string{
			"BUILD_X64.node", "runner_x64.service", "api.v2.service", cloudName + ".service",
			"env=prod.web.service", "env=prod.runner_x64.service", "v1.2.runner_x64.service",
			"url=a.b.web.service", "_gossip.web.service", cloudName + ".web.service",
			"runner_x64.query", "api.v2.query", cloudName + ".query",

			// Escaped names.
			"build_x5fx64.node", "runner_x5fx64.service", "env_x3dprod.web.service", "_x2a.web.service",
			"v1.2.runner_x5fx64.service", "runner_x5fx64.query",
		} {
			checkAnswers(t, z, map[string]string{name + "." + origin + " A": addr})
		}
		checkAnswers(t, z, map[string]string{
			"v2.service." + origin + " A":           "nodata", // has a name below it
			"b.web.service." + origin + " A":        "nodata",
			"env=test.web.service." + origin + " A": "nxdomain",
			"*.web.service." + origin + " A":        "nxdomain",
			"v1.2.web.query." + origin + " A":       "nxdomain",
		})
	}

	checkAnswers(t, z, map[string]string{
		"a:b.app.env.tag.gossip A":                         addr,
		cloudName + ".host.tag.gossip A":                   addr,
		"linux_x64.arch.web.service.gossip A":              addr,
		"linux_x64.arch.eu.dc.runner_x64.service.gossip A": addr,
		"linux_x64.arch.web.service.consul A":              "nxdomain", // Consul has no tags of members
		"_runner_x64._tcp.service.gossip SRV":              "0 SRV 0 256 1" + target,
		"_runner_x64._tcp.query.gossip SRV":                "0 SRV 0 256 1" + target,
		"_runner_x64._tcp.gossip SRV":                      "0 SRV 0 256 1" + target,
		"_active._runner_x64._tcp.service.gossip SRV":      "0 SRV 0 256 1" + target,
		"_runner_x64_active._tcp.service.gossip SRV":       "nxdomain",
		"_web._env=prod.service.gossip SRV":                "0 SRV 0 256 2" + target,
		"_web._env=prod.consul SRV":                        "0 SRV 1 1 2 build_x5fx64.node.consul.",
		"_api.v2._udp.service.gossip SRV":                  "0 SRV 0 256 3" + target,
		"_x86._tcp.service.gossip SRV":                     "0 SRV 0 256 4" + target,
		"_" + cloudName + "._tcp.service.gossip SRV":       "0 SRV 0 256 5" + target,
	})
	if problems := z.Problems(); len(problems) > 0 {
		t.Errorf("problems: %v", problems)
	}
}

func TestTypedNamesFollowTheirMember(t *testing.T) {
	t.Parallel()
	critical := typedMember()
	for i := range critical.Services {
		critical.Services[i].Critical = true
	}
	z := newZone(t, typedMember()).Update(adds(critical))
	without := z.Update([]zone.Change{{Name: critical.Name}})

	for _, name := range []string{"runner_x64", "env=prod.web", "api.v2", "v2", cloudName} {
		checkAnswers(t, z, map[string]string{name + ".service.gossip A": "nodata"})
		checkAnswers(t, without, map[string]string{name + ".service.gossip A": "nxdomain"})
	}
	checkAnswers(t, without, map[string]string{"build_x64.node.gossip A": "nxdomain"})
}

func TestEscapedNameWinsOverTypedName(t *testing.T) {
	t.Parallel()
	const typed, escaped = "0 A 10.0.0.1", "0 A 10.0.0.2"
	z := configured(t, zone.Config{}, live("a_x2eb", "10.0.0.1", zone.Service{Name: "a_x2eb"}, zone.Service{Name: "v1.web"}))
	both := z.Update(adds(live("a.b", "10.0.0.2", zone.Service{Name: "a.b"}, zone.Service{Name: "web", Tags: []string{"v1"}})))
	checkDiff(t, z, both)

	for _, name := range []string{"a_x2eb.node", "a_x2eb.service", "v1.web.service"} {
		checkAnswers(t, z, map[string]string{name + ".gossip A": typed})
		checkAnswers(t, both, map[string]string{name + ".gossip A": escaped})
	}
	checkAnswers(t, both.WithSites(zone.Sites{}), map[string]string{
		"a_x2eb.query.gossip A":      escaped,
		"a_x5fx2eb.service.gossip A": typed,
		"v1_x2eweb.service.gossip A": typed,
	})
}

func TestTypedNameKeepsPolicyAndRoute(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{Origin: "gossip.", Services: map[string]zone.Policy{cloudName: {TTL: time.Minute}}}
	us, err := zone.NewSite(cfg, "us")
	if err != nil {
		t.Fatal(err)
	}
	z := configured(t, cfg).WithSites(zone.Sites{
		Zones:  map[string]*zone.Zone{"us": us.Update(adds(typedMember()))},
		Routes: map[string]zone.Route{"runner_x5fx64": {Site: "us"}},
	})

	checkAnswers(t, z, map[string]string{
		"runner_x64.query.gossip A":        "0 A 10.0.0.1",
		cloudName + ".service.us.gossip A": "60 A 10.0.0.1",
	})
}

func TestCopiesHaveTypedNames(t *testing.T) {
	t.Parallel()
	z := newZone(t, typedMember())
	checkOrder(t, z)
	copied := maps.Collect(z.Names())

	for want, names := range map[bool][]string{
		true: {
			"build_x64.node", "runner_x64.service", "_runner_x64._tcp.service", "env=prod.web.service",
			"v1.2.web.service", "api.v2.service", cloudName + ".service", "a:b.app.env.tag",
			"runner_x5fx64.service", "a_x20b.web.service",
		},
		// Other servers would read these as two fields, as a wildcard, and as the marker of an update.
		false: {"a b.web.service", "*.web.service", "_gossip.web.service"},
	} {
		for _, name := range names {
			if got := copied[name+".gossip."].Exists(); got != want {
				t.Errorf("%s is copied: %t", name, got)
			}
		}
	}
}

// A secondary cannot combine tags. It must not answer such a name with other instances than the agent.
func TestCopiesLackNamesThatCombineTags(t *testing.T) {
	t.Parallel()
	const name = "a.rack.eu.dc.web.service.gossip."
	tagged := live("b", "10.0.0.2", zone.Service{Name: "web"})
	tagged.Tags = map[string]string{"dc": "eu", "rack": "a"}

	alone := newZone(t, live("a", "10.0.0.1", zone.Service{Name: "web", Tags: []string{"a.rack.eu.dc"}}))
	both := alone.Update(adds(tagged))
	zones := []*zone.Zone{alone, both, both.Update([]zone.Change{{Name: "b"}})}

	var got []bool
	for i, z := range zones {
		got = append(got, maps.Collect(z.Names())[name].Exists())
		if i > 0 {
			checkDiff(t, zones[i-1], z)
		}
	}
	if want := []bool{true, false, true}; !slices.Equal(got, want) {
		t.Errorf("the name is copied: %v, want %v", got, want)
	}
}

// Other agents and secondaries publish the same label, so its value must stay.
const cloudLabel = "node-c6d34eaddde5e9f4605427cd"

func TestNodeWithLongName(t *testing.T) {
	t.Parallel()
	const addr = "0 A 10.0.0.1"
	web := zone.Service{Name: "web", Port: 80}
	cfg := zone.Config{Alt: []string{"consul"}, Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}}
	z := configured(t, cfg, live(strings.ToUpper(cloudName), "10.0.0.1", web))
	checkOrder(t, z)

	checkAnswers(t, z, map[string]string{
		cloudName + ".node.gossip A":  addr,
		cloudName + ".node.consul A":  addr,
		cloudLabel + ".node.gossip A": addr,
		"example.net.node.consul A":   "nodata",
		"web.service.gossip SRV":      "0 SRV 0 256 80 " + cloudName + ".node.gossip.",
		"web.service.consul SRV":      "0 SRV 1 1 80 " + cloudName + ".node.consul.",
		"1.0.0.10.in-addr.arpa PTR":   "0 PTR " + cloudName + ".node.gossip.",
		"_web._tcp.gossip PTR":        "0 PTR " + cloudLabel + "._web._tcp.gossip.",
	})
	if !maps.Collect(z.Names())[cloudName+".node.gossip."].Exists() || len(z.Problems()) > 0 {
		t.Errorf("the name is not copied, or has the problems %v", z.Problems())
	}

	// A member that has the label as its name keeps it.
	checkAnswers(t, z.Update(adds(live(cloudLabel, "10.0.0.2"))), map[string]string{
		cloudLabel + ".node.gossip A": "0 A 10.0.0.2",
	})
	checkAnswers(t, z.Update([]zone.Change{{Name: strings.ToUpper(cloudName)}}), map[string]string{
		"net.node.gossip A":           "nxdomain",
		cloudLabel + ".node.gossip A": "nxdomain",
	})
}

// An invalid target would break each answer for the service, and each transfer.
func TestTargetsOfLongNamesAreValid(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("abcdefgh.", 14) + "ab" // 128 characters
	for _, tt := range []struct{ name, origin, alt string }{
		{strings.Repeat("n", 64), "gossip.", "consul."},
		{"a..b." + cloudName, "gossip.", "consul."},
		{long, longOrigin, "consul."},
		{long, "gossip.", longOrigin},
	} {
		z := configured(t, zone.Config{Origin: tt.origin, Alt: []string{tt.alt}},
			live(tt.name, "10.0.0.1", zone.Service{Name: "web", Port: 80}))

		for _, origin := range []string{tt.origin, tt.alt} {
			set := lookup(t, z, "web.service."+origin, zone.TypeSRV).Answer
			if set.Len() != 1 {
				t.Fatalf("%+v: %d SRV records in %s", tt, set.Len(), origin)
			}
			checkAnswers(t, z, map[string]string{set.SRV[0].Target.Name + " A": "0 A 10.0.0.1"})
		}
	}
}
