package zone_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

// Records are ordered by priority and then by distance. A band has those that count as equally near.
func TestOrderByDistance(t *testing.T) {
	t.Parallel()
	var members []*zone.Member
	for n, name := range strings.Fields("a b c d e f g h") {
		s := zone.Service{Name: "web", Port: 80}
		if name >= "g" {
			s.Priority = 1
		}
		members = append(members, live(name, fmt.Sprint("10.0.0.", n), s))
	}
	z := configured(t, zone.Config{Order: zone.OrderNearest}, members...)

	for _, tt := range []struct {
		qtype zone.Type
		rtt   map[string]time.Duration
		want  string // a space ends a band
	}{
		{zone.TypeSRV, map[string]time.Duration{"b": 13, "c": 10, "e": 12, "f": 50, "g": 2, "h": 1}, "ce b f ad hg"},
		{zone.TypeSRV, map[string]time.Duration{"f": 1}, "f abcde gh"},
		{zone.TypeA, map[string]time.Duration{"a": 9, "d": 1}, "d a bcef"},
	} {
		set := lookup(t, z, "web.service.gossip", tt.qtype).Answer
		ranking := set.Rank(&zone.Distances{RTT: tt.rtt, Band: 2})

		got := ""
		for at, i := range ranking.Order {
			got += set.Member(int(i))
			if int(ranking.Bands[at]) == at+1 {
				got += " "
			}
		}
		if got != tt.want+" " {
			t.Errorf("%v: got %q, want %q", tt.rtt, got, tt.want)
		}
	}
}
