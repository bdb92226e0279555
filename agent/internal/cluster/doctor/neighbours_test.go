package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/view"
)

func TestNeighbourTable(t *testing.T) {
	t.Parallel()
	from := func(first string, n int, status view.Status) (members []*view.Member) {
		for addr := netip.MustParseAddr(first); len(members) < n; addr = addr.Next() {
			members = append(members, &view.Member{Addr: addr, Status: status})
		}
		return members
	}
	alive := func(first string, n int) []*view.Member { return from(first, n, view.StatusAlive) }
	subnets := func() []netip.Prefix {
		return []netip.Prefix{netip.MustParsePrefix("10.0.0.1/16"), netip.MustParsePrefix("10.1.0.1/16"), netip.MustParsePrefix("fd00::1/64")}
	}
	const raise = "net.ipv4.neigh.default.gc_thresh2=4096 net.ipv4.neigh.default.gc_thresh3=8192"
	for name, tt := range map[string]struct {
		size          string
		members, more []*view.Member
		remedy        string
	}{
		"below 80%":        {"1024\n", alive("10.0.0.1", 819), nil, ""},
		"at 80%":           {"1024\n", alive("10.0.0.1", 820), nil, raise},
		"after the remedy": {"8192\n", alive("10.0.0.1", 1000), nil, ""},
		"a larger cluster": {"8192\n", alive("10.0.0.1", 7000), nil, "gc_thresh3=32768"},
		"unknown size":     {"", alive("10.0.0.1", 1000), nil, ""},
		"behind a router":  {"1024\n", alive("10.0.0.1", 500), alive("10.2.0.1", 500), ""},
		"two interfaces":   {"1024\n", alive("10.0.0.1", 500), alive("10.1.0.1", 500), raise},
		"shared addresses": {"1024\n", alive("10.0.0.1", 500), alive("10.0.0.1", 500), ""},
		"two families":     {"1024\n", alive("10.0.0.1", 500), alive("fd00::1", 500), ""},
		"failed":           {"1024\n", alive("10.0.0.1", 500), from("10.0.9.1", 500, view.StatusFailed), raise},
		"left":             {"1024\n", alive("10.0.0.1", 500), from("10.0.9.1", 500, view.StatusLeft), ""},
		"IPv6":             {"1024\n", alive("fd00::1", 1000), nil, "net.ipv6.neigh.default.gc_thresh3=8192"},
	} {
		size := &fstest.MapFile{Data: []byte(tt.size)}
		sysctl := fstest.MapFS{"ipv4/neigh/default/gc_thresh3": size, "ipv6/neigh/default/gc_thresh3": size}
		var l Local
		l.Host.Neighbours = measureNeighbours(sysctl, subnets, tt.members[0].Addr, slices.Concat(tt.members, tt.more))
		found := slices.DeleteFunc(l.Examine(nil), func(f api.Finding) bool { return f.Code != codes.ARPTable })
		if (len(found) > 0) != (tt.remedy != "") || len(found) > 0 && (found[0].Level != api.LevelWarn || !strings.Contains(found[0].Remedy, tt.remedy)) {
			t.Errorf("%s: got %+v, want the remedy %q", name, found, tt.remedy)
		}
	}
}
