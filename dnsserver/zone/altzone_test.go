package zone_test

import (
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestAltZonesAreChecked(t *testing.T) {
	t.Parallel()
	for alt, want := range map[string]string{
		".": "must have 1 to", "": "is empty", "gossip": "overlaps", "x.gossip.": "overlaps", "a b": "not a domain name",
		longOrigin + strings.Repeat("y", 16): "must have 1 to",
		"10.in-addr.arpa":                    "overlaps", "consul": "overlaps",
	} {
		_, err := zone.New(zone.Config{Origin: "gossip.", Alt: []string{"dc.consul", alt}, Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", alt, err, want)
		}
	}
}

func TestSRVRecordsInAltZones(t *testing.T) {
	t.Parallel()
	cfg := zone.Config{Alt: []string{"consul", "other"}, ServiceTTL: time.Minute, Order: zone.OrderStable, Answers: 2}
	stale := live("b", "10.0.0.2", zone.Service{Name: "db", Port: 1, Priority: math.MaxUint16})
	stale.Stale = true
	a := live("a", "10.0.0.1", zone.Service{Name: "web", Port: 80})
	a.Addrs = addrs("10.0.0.1", "fd00::1")
	z := configured(t, cfg, a, stale)

	checkAnswers(t, z, map[string]string{
		"web.service.consul SRV": "60 SRV 1 1 80 a.node.consul.",
		"web.service.other SRV":  "60 SRV 1 1 80 a.node.other.",
		"db.service.consul SRV":  "5 SRV 65535 1 1 b.node.consul. (stale)", // the priority does not wrap around
	})

	set := lookup(t, z, "web.service.consul", zone.TypeSRV).Answer
	if set.Order != zone.OrderStable || set.Answers != 2 || !slices.Equal(glue(set), a.Addrs) {
		t.Errorf("got %+v with the addresses %v", set, glue(set))
	}
}

func TestNegativeAnswersInAltZones(t *testing.T) {
	t.Parallel()
	down := live("down", "10.0.0.2")
	down.Down = true
	z := configured(t, zone.Config{Alt: []string{"consul", "consul.example.com"}, Datacenter: "EU"},
		live("a", "10.0.0.1", zone.Service{Name: "web"}), down)

	checkAnswers(t, z, map[string]string{
		"web.service.eu.consul A": "0 A 10.0.0.1",
		"web.consul A":            "nxdomain",
		"web.service.consul SRV":  "nodata",
		"x A":                     "refused",
		"web.service.dc.consul A": "nxdomain",
		"web.service.consul AAAA": "nodata",
		"down.node.consul A":      "nodata",
	})
	checkAnswers(t, z.WithTrust(zone.Doubtful), map[string]string{
		"web.service.consul AAAA": "nodata",
		"down.node.consul A":      "unsure",
	})
}
