package gateway

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/view"
)

func connected(addr string, now time.Time, c cluster, nodes ...string) *source {
	s := &source{addr: addr, cluster: c, confirmed: now, replica: newReplica("us", 1), confidence: api.Confidence{Synced: true}}
	for _, name := range nodes {
		s.replica.nodes[name] = &node{}
	}
	return s
}

// copyOf returns a site whose copy has the node a.
func copyOf(origin sites.Origin, writer string) *sites.Site {
	return &sites.Site{Status: sites.Status{Origin: origin, Writer: writer}, Snapshot: &view.Snapshot{Members: []*view.Member{{Name: "a"}}}}
}

func TestWhichSourceMayReplaceTheCopy(t *testing.T) {
	t.Parallel()
	known := sites.Origin{Sample: []uint32{10, 20, 30, 40, 50}, Store: "old"}
	grown := []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 20}
	for name, c := range map[string]struct {
		origin       sites.Origin
		writer, node string
		source       cluster
		want         string
	}{
		"most members":              {origin: known, source: cluster{[]uint32{20, 30, 40, 60}, "new"}},
		"grown":                     {origin: known, source: cluster{grown, ""}},
		"all replaced, same store":  {origin: known, source: cluster{[]uint32{8, 9}, "old"}},
		"rebuilt":                   {origin: known, source: cluster{[]uint32{8, 9}, "new"}, want: rebuilt},
		"rebuilt pair, same names":  {origin: known, source: cluster{[]uint32{10, 20}, "new"}, want: rebuilt},
		"other cluster":             {origin: known, writer: "g", source: cluster{[]uint32{8, 9}, "new"}, want: otherCluster},
		"reinstalled agent":         {origin: known, writer: "g", source: cluster{[]uint32{10}, "new"}, want: loneAgent},
		"has left, with its store":  {origin: known, source: cluster{[]uint32{10}, "old"}, want: loneAgent},
		"origin lost, common node":  {node: "a", source: cluster{[]uint32{8}, "new"}},
		"origin lost, no such node": {node: "b", source: cluster{[]uint32{8}, "new"}, want: rebuilt},
	} {
		if got := new(link).refusal(connected("x", time.Now(), c.source, c.node), copyOf(c.origin, c.writer)); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyOneClusterIsAccepted(t *testing.T) {
	t.Parallel()
	now, site := time.Now(), copyOf(sites.Origin{Sample: []uint32{1, 2}}, "")
	a, b := connected("a", now, cluster{sample: []uint32{3, 4}}), connected("b", now, cluster{sample: []uint32{5, 6}})
	l := &link{sources: []*source{a, b}}
	if usable := l.usable(now, site); len(usable) > 0 || l.accept() == nil {
		t.Fatalf("two clusters: %d usable, accepted %v", len(usable), l.accepted)
	}
	l.sources = []*source{a}
	err := l.accept()
	if l.sources = []*source{a, b}; err != nil || !slices.Equal(l.usable(now, site), []*source{a}) {
		t.Errorf("%v; refusals %q, %q", err, a.refusal, b.refusal)
	}
}

func TestIsolatedSourceIsTheLastChoice(t *testing.T) {
	t.Parallel()
	now, us := time.Now(), cluster{sample: []uint32{1, 2, 3}}
	good, measured := connected("good", now, us), connected("measured", now, us)
	measured.confidence.Isolated = true
	for name, c := range map[string]struct {
		sources, want []*source
		trusting      []string
		isolated      bool
	}{
		"a better address": {sources: []*source{measured, good}, want: []*source{good}},
		"a better gateway": {sources: []*source{measured}, trusting: []string{"other"}, isolated: true},
		"nothing better":   {sources: []*source{measured}, want: []*source{measured}, trusting: []string{"self"}, isolated: true},
	} {
		l := &link{cfg: Config{Self: "self"}, sources: c.sources}
		got := l.usable(now, copyOf(sites.Origin{Sample: us.sample, Trusting: c.trusting}, "self"))
		if !slices.Equal(got, c.want) || l.report.next.Isolated != c.isolated {
			t.Errorf("%s: %d usable, isolated %v", name, len(got), l.report.next.Isolated)
		}
	}
}

func TestSourceOnTheSameHost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		peer, advertised string
		want             bool
	}{
		{"127.0.0.1", "127.0.0.2:7946", true},
		{"127.0.0.1", "10.0.0.5:7947", true},
		{"10.0.0.5", "10.0.0.5:7947", true},
		{"127.0.0.1", "10.0.0.6:7946", false}, // a tunnel
		{"127.0.0.1", "10.0.0.5:7946", false}, // a tunnel to a host with the same address
		{"192.0.2.1", "127.0.0.1:7946", false},
		{"192.0.2.1", "", false},
	} {
		at := location{hostAddrs: []netip.Addr{netip.MustParseAddr("10.0.0.5")}, peer: netip.MustParseAddr(c.peer)}
		if at.locate(c.advertised, netip.MustParseAddrPort("10.0.0.5:7946")); at.sameHost != c.want {
			t.Errorf("%+v: %v", c, at.sameHost)
		}
	}
}
