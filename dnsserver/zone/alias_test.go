package zone_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// alias returns an instance whose address is a host name.
func alias(service, target string) zone.Service { return zone.Service{Name: service, Address: target} }

func TestAliasesInsideTheZone(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{
		NodeTTL: time.Minute, ServiceTTL: 30 * time.Second,
		Services: map[string]zone.Policy{"long": {TTL: time.Hour}, "quick": {TTL: time.Second}, "brief": {}},
	}
	stale := live("old", "10.0.0.2", alias("stale", "quick.service.gossip"), alias("far", "db.example"))
	stale.Stale = true
	nowhere := &zone.Member{Name: "nowhere", Live: true, Services: []zone.Service{{Name: "far"}}}
	z := configured(t, cfg, stale, nowhere, live("a", "10.0.0.1",
		zone.Service{Name: "quick"}, alias("brief", "old.node.gossip"),
		alias("short", "a.node.gossip"), alias("long", "a.node.gossip"), alias("to-stale", "old.node.gossip"),
		alias("second", "0.node.gossip"), alias("second", "a.node.gossip"),
		alias("outside", "a.example"), alias("outside", "a.node.gossip"),
		alias("missing", "b.node.gossip"),
	), live("b2", "10.0.0.3", alias("outside", "a.example")))

	checkAnswers(t, z, map[string]string{
		"short.service.gossip A":       "30 A 10.0.0.1",
		"long.service.gossip A":        "60 A 10.0.0.1",
		"stale.service.gossip A":       "1 A 10.0.0.1 (stale)",
		"to-stale.service.gossip A":    "5 A 10.0.0.2 (stale)",
		"brief.service.gossip A":       "0 A 10.0.0.2 (stale)",
		"far.service.gossip A":         "5 CNAME db.example. (stale)",
		"second.service.gossip A":      "30 A 10.0.0.1",
		"outside.service.gossip A":     "30 CNAME a.example., 30 CNAME a.node.gossip.",
		"missing.service.gossip A":     "nodata",
		"_short._tcp.service.gossip A": "nodata",
	})
	checkAnswers(t, z.WithTrust(zone.Doubtful), map[string]string{
		"missing.service.gossip A": "unsure",
		"second.service.gossip A":  "30 A 10.0.0.1",
	})

	// A name has at most one CNAME record (RFC 2181 section 10.1).
	if got := lookup(t, z, "outside.service.gossip", zone.TypeA).Answer.Answers; got != 1 {
		t.Errorf("an answer may have %d aliases", got)
	}
}

func TestAliasKeepsThePolicyOfItsTarget(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{Services: map[string]zone.Policy{"web": {TTL: time.Hour, Order: zone.OrderNearest, Answers: 2}}}
	z := configured(t, cfg, live("a", "10.0.0.1",
		zone.Service{Name: "web", Weight: 7}, alias("www", "web.service.gossip")))

	got := lookup(t, z, "www.service.gossip", zone.TypeA).Answer
	if got.TTL != 0 || got.Order != zone.OrderNearest || got.Answers != 2 {
		t.Errorf("got %+v", got)
	}
	if !slices.Equal(got.Weights, []uint16{7}) || got.Member(0) != "a" {
		t.Errorf("the weights are %v, and the members %v", got.Weights, got.Members)
	}
}

func TestQueryFollowsEightAliases(t *testing.T) {
	t.Parallel()
	m := live("a", "10.0.0.1", zone.Service{Name: "s0"})
	for n := range 9 {
		m.Services = append(m.Services, alias(fmt.Sprint("s", n+1), fmt.Sprintf("s%d.service.gossip", n)))
	}
	checkAnswers(t, newZone(t, m), map[string]string{
		"s8.service.gossip A": "0 A 10.0.0.1",
		"s9.service.gossip A": "nodata",
	})
}

func TestNodeWithAHostName(t *testing.T) {
	t.Parallel()
	named := func(name, host string) *zone.Member {
		return &zone.Member{Name: name, HostName: host, Live: true, Tags: map[string]string{"a": "b"}}
	}
	down, stale := named("down", "db.example"), named("stale", "db.example")
	down.Down, stale.Stale = true, true
	z := configured(t, zone.Config{NodeTTL: time.Minute, Alt: []string{"consul."}},
		named("rds", "DB.example."), named("RDS", "other.example"), named("inside", "a.node.gossip"),
		named("loop", "loop.node.gossip"), named("invalid", "a..b"), down, stale, live("a", "10.0.0.1"))

	checkAnswers(t, z, map[string]string{
		"rds.node.gossip A":     "60 CNAME db.example.",
		"rds.node.gossip AAAA":  "60 CNAME db.example.",
		"rds.node.consul A":     "60 CNAME db.example.",
		"rds.node.gossip SRV":   "nodata",
		"stale.node.gossip A":   "5 CNAME db.example. (stale)",
		"inside.node.gossip A":  "60 A 10.0.0.1",
		"loop.node.gossip A":    "nodata",
		"invalid.node.gossip A": "nodata",
		"down.node.gossip A":    "nodata",
		"a.node.gossip AAAA":    "nodata",
	})

	// The second spelling keeps its host name when it gets the label.
	z = z.Update([]zone.Change{{Name: "rds"}, {Name: "stale", Member: named("stale", "new.example")}})
	z = z.Update([]zone.Change{{Name: "inside", Member: named("inside", "new.example")}})
	checkAnswers(t, z, map[string]string{
		"rds.node.gossip A":    "60 CNAME other.example.",
		"stale.node.gossip A":  "60 CNAME new.example.",
		"inside.node.gossip A": "60 CNAME new.example.",
	})
}
