package zone_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestNewRefuses(t *testing.T) {
	t.Parallel()
	tests := []struct {
		cfg  zone.Config
		want string
	}{
		{zone.Config{}, "empty"},
		{zone.Config{Origin: "."}, "root"},
		{zone.Config{Origin: "a..b"}, "label"},
		{zone.Config{Origin: "a b"}, "not allowed"},
		{zone.Config{Origin: "a@b"}, "not allowed"},
		{zone.Config{Origin: strings.Repeat("a", 64)}, "63"},
		{zone.Config{Origin: strings.Repeat("abcdefg.", 20)}, "octets"},
		{zone.Config{Origin: strings.Repeat("abcdefg.", 40)}, "octets"},
		{zone.Config{Origin: "x", ServiceTTL: -time.Second}, "service ttl"},
		{zone.Config{Origin: "x", Answers: -1}, "answers"},
		{zone.Config{Origin: "x", Order: zone.OrderNearest + 1}, "order"},
		{zone.Config{Origin: "x", Services: map[string]zone.Policy{"": {}}}, "label"},
		{zone.Config{Origin: "x", Services: map[string]zone.Policy{"web": {Answers: -1}}}, "answers"},
		{zone.Config{Origin: "x", NodeTTL: -time.Second}, "node ttl"},
		{zone.Config{Origin: "x", NegativeTTL: 100 * 365 * 24 * time.Hour}, "negative ttl"},
	}
	for _, tt := range tests {
		if _, err := zone.New(tt.cfg); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v, want an error with %q", tt.cfg, err, tt.want)
		}
	}
}

func TestWhichPolicyANameHas(t *testing.T) {
	t.Parallel()
	node := zone.Policy{TTL: 10 * time.Second, Order: zone.OrderStable}
	others := zone.Policy{TTL: 20 * time.Second, Order: zone.OrderRandom, Answers: 2}
	web := zone.Policy{TTL: 30 * time.Second, Order: zone.OrderNearest, Answers: 3}
	cfg := zone.Config{
		NodeTTL: node.TTL, ServiceTTL: others.TTL, Order: others.Order, Answers: others.Answers,
		Services: map[string]zone.Policy{"Web": web},
		Reverse:  []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
	}
	m := live("a", "10.0.0.1",
		zone.Service{Name: "web", Port: 80, Tags: []string{"v1"}}, zone.Service{Name: "db", Address: "10.0.0.9"})
	m.Tags = map[string]string{"dc": "eu", "os": "bsd"}
	z := configured(t, cfg, m)

	for question, want := range map[string]zone.Policy{
		"web.service.gossip A":              web,
		"v1.web.service.gossip SRV":         web,
		"eu.dc.bsd.os.web.service.gossip A": web,
		"a._web._tcp.gossip SRV":            web,
		"db.service.gossip A":               others,
		"eu.dc.tag.gossip A":                others,
		"0a000009.addr.gossip A":            node,
		"1.0.0.10.in-addr.arpa PTR":         node,
		"b._dns-sd._udp.gossip PTR":         node,
		"_web._tcp.gossip PTR":              {TTL: web.TTL, Order: zone.OrderStable},
		"_services._dns-sd._udp.gossip PTR": {TTL: others.TTL, Order: zone.OrderStable},
	} {
		name, qtype, _ := strings.Cut(question, " ")
		set := lookup(t, z, name, types[qtype]).Answer
		got := zone.Policy{TTL: time.Duration(set.TTL) * time.Second, Order: set.Order, Answers: set.Answers}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", question, got, want)
		}
	}
}
