package zone_test

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestLongestName(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("a.", 122) + "zz.gossip" // 255 octets
	if got := lookup(t, newZone(t), strings.ToUpper(longest), zone.TypeA).Outcome; got != zone.NXDomain {
		t.Errorf("got %v", got)
	}
	if wire, err := zone.ParseName("a" + longest); err == nil {
		t.Errorf("%d octets are accepted", len(wire))
	}
}
