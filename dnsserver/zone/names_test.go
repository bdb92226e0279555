package zone_test

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// A name of more than 255 octets, or a label of more than 63, would break a transfer of the whole zone.
func TestNamesThatDoNotFitAreLeftOut(t *testing.T) {
	t.Parallel()
	origin := strings.Repeat("zone56789.", 14) + "zone5678." // 150 octets, the maximum
	for size := 40; size <= 63; size++ {
		long := strings.Repeat("x", size)
		m := live(long, "10.0.0.1",
			zone.Service{Name: long, Port: 80, Tags: []string{long}},
			zone.Service{Name: "web", Port: 80, Tags: []string{long}}, zone.Service{Name: "db"})
		m.Nameserver, m.Tags = true, map[string]string{long: long}
		z := configured(t, zone.Config{Origin: origin}, m)

		stored := map[string]bool{}
		for owner, set := range z.RRsets() {
			stored[owner] = true
			for _, name := range append([]string{owner}, set.Names...) {
				if _, err := zone.ParseName(name); err != nil {
					t.Errorf("size %d: %v", size, err)
				}
			}
		}

		for _, form := range []string{
			"ns-X", "X.X.tag", "X.X.service", "X.X.web.service", "_X._X.service", "_web._X.service",
			"_X._tcp.service", "X._X._tcp", "X.X.db.service",
		} {
			name := strings.ReplaceAll(form, "X", long) + "." + origin
			if _, err := zone.ParseName(name); stored[name] != (err == nil) {
				t.Errorf("size %d: %s is stored: %t; its error is %v", size, form, stored[name], err)
			}
		}
	}
}

// Resolvers take NXDOMAIN to mean that nothing exists below a name (RFC 8020), and cache that.
func TestParentsExistWithoutMembers(t *testing.T) {
	t.Parallel()
	z := newZone(t)
	for _, name := range []string{"node", "service", "tag", "_tcp", "_tcp.service", "_udp.service"} {
		checkAnswers(t, z, map[string]string{name + ".gossip A": "nodata"})
	}
	if problems := z.Problems(); len(problems) > 0 {
		t.Errorf("problems: %v", problems)
	}
}
