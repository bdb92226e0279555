package zone_test

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestLongTagIsSplit(t *testing.T) {
	t.Parallel()
	z := newZone(t, &zone.Member{Name: "n", Live: true, Tags: map[string]string{"k": strings.Repeat("v", 300)}})
	got := lookup(t, z, "n.node.gossip", zone.TypeTXT).Answer.TXT
	if len(got) != 1 || len(got[0]) != 2 || len(got[0][0]) != 255 || strings.Join(got[0], "") != "k="+strings.Repeat("v", 300) {
		t.Errorf("got %q", got)
	}
}

func TestMemberOfAnAddressIsUnknownInRandomOrder(t *testing.T) {
	t.Parallel()
	z := newZone(t, live("a", "10.0.0.1", zone.Service{Name: "web"}))
	if got := lookup(t, z, "web.service.gossip", zone.TypeA).Answer.Member(0); got != "" {
		t.Errorf("got %q", got)
	}
}
