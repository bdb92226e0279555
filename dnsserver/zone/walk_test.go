package zone_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// records returns the content of a zone by name and type, without the serial.
func records(z *zone.Zone) map[string]string {
	all := map[string]string{}
	for owner, set := range z.RRsets() {
		if set.Type == zone.TypeSOA {
			continue
		}
		all[fmt.Sprint(owner, " ", set.Type)] = fmt.Sprint(set.Stale, lines(zone.Result{Answer: set}), glue(set))
	}
	for owner, n := range z.Names() {
		all[owner+" exists"] = fmt.Sprint(n.Exists(), n.Dynamic())
	}
	return all
}

func glue(set *zone.RRset) (addrs []netip.Addr) {
	for _, s := range set.SRV {
		addrs = append(append(addrs, s.Target.A.Addrs...), s.Target.AAAA.Addrs...)
	}
	for _, h := range set.NS {
		addrs = append(append(addrs, h.A.Addrs...), h.AAAA.Addrs...)
	}
	return addrs
}

// checkOrder checks that Names yields each name once, in canonical order and as Lookup returns it.
func checkOrder(t *testing.T, z *zone.Zone) {
	t.Helper()
	last := []string(nil)
	for owner, n := range z.Names() {
		labels := strings.Split(strings.TrimSuffix(owner, "."), ".")
		slices.Reverse(labels)
		if last != nil && slices.Compare(last, labels) >= 0 {
			t.Fatalf("%s comes after %v", owner, last)
		}
		last = labels
		for set := range n.Sets() {
			if got := lookup(t, z, owner, set.Type); got.Answer != set {
				t.Fatalf("%s %d: another set is looked up, %v", owner, set.Type, got.Outcome)
			}
		}
	}
	first := true
	for owner, set := range z.RRsets() {
		if soa := set.Type == zone.TypeSOA; soa != first || soa && owner != z.Origin() {
			t.Fatalf("%s %d: the SOA record comes first and once", owner, set.Type)
		}
		first = false
	}
}

// checkDiff checks that Diff yields exactly the names that differ.
func checkDiff(t *testing.T, old, now *zone.Zone) {
	t.Helper()
	told := map[string]bool{}
	for d := range zone.Diff(old, now) {
		if d.Old == d.New || told[d.Owner] {
			t.Fatalf("%s is told twice, or does not differ", d.Owner)
		}
		told[d.Owner] = true
	}
	if old.Serial() == now.Serial() {
		if old != now || len(told) > 0 {
			t.Fatalf("one serial for two zones, of which %v differ", told)
		}
		return
	}
	if now.Serial() != old.Serial()+1 || !told[now.Origin()] {
		t.Fatalf("serial %d after %d; told %v", now.Serial(), old.Serial(), told)
	}
	a, b := records(old), records(now)
	for k := range maps.Keys(b) {
		owner, _, _ := strings.Cut(k, " ")
		if a[k] != b[k] && !told[owner] {
			t.Fatalf("%s differs and is not told", k)
		}
	}
	for k := range maps.Keys(a) {
		owner, _, _ := strings.Cut(k, " ")
		if _, still := b[k]; !still && !told[owner] {
			t.Fatalf("%s is gone and is not told", k)
		}
	}
}

// TestDiffTellsNoMore: a changed tag of one member affects only the names that show it.
func TestDiffTellsNoMore(t *testing.T) {
	t.Parallel()
	members := fleet(2000)
	z := newZone(t, members...)
	m := *members[1000]
	m.Tags = maps.Clone(m.Tags)
	m.Tags["build"] = "1235"
	var owners []string
	for d := range zone.Diff(z, z.Update(adds(&m))) {
		owners = append(owners, d.Owner)
	}
	want := []string{"gossip.", "node01000._all._tcp.gossip.", "node01000._svc0._tcp.gossip.", "node01000.node.gossip.",
		"1234.build.all.service.gossip.", "1235.build.all.service.gossip.", "1234.build.svc0.service.gossip.", "1235.build.svc0.service.gossip.",
		"1234.build.tag.gossip.", "1235.build.tag.gossip."}
	if !slices.Equal(owners, want) {
		t.Errorf("got  %q\nwant %q", owners, want)
	}
	for d := range zone.Diff(z, z.WithTrust(zone.Doubtful)) {
		t.Errorf("trust is no change, but %s is told", d.Owner)
	}
}

// TestDiffRecords: only records that differ are in the difference. The address of a target does not
// count.
func TestDiffRecords(t *testing.T) {
	t.Parallel()
	z := newZone(t, cluster()...)
	moved := *cluster()[0]
	moved.Addrs = addrs("10.9.9.9")
	got := map[string]string{}
	for d := range zone.Diff(z, z.Update(adds(&moved))) {
		for removed, added := range d.RRsets() {
			got[fmt.Sprintf("%s %d", d.Owner, max(removed.Len(), added.Len()))] = fmt.Sprint(removed.Len(), added.Len())
			if removed != nil && removed.Type != zone.TypeA || added != nil && added.Type != zone.TypeA {
				t.Errorf("%s: %+v, %+v", d.Owner, removed, added)
			}
		}
	}
	for _, owner := range []string{"web.service.gossip. 1", "web1.node.gossip. 1"} {
		if got[owner] != "1 1" {
			t.Errorf("%s: got %q of %v", owner, got[owner], got)
		}
	}
}

// An incremental transfer needs each type that differs, also if it has only lost or gained records.
func TestDiffOfSeveralTypes(t *testing.T) {
	t.Parallel()
	before := live("a", "10.0.0.1")
	before.Tags = map[string]string{"dc": "eu", "os": "bsd"}
	after := live("a", "fd00::1")
	after.Tags = map[string]string{"dc": "us", "os": "bsd"}
	after.Nameserver = true
	after.Services = []zone.Service{{Name: "web", Port: 80}}
	z := newZone(t, before, live("b", "10.0.0.2", zone.Service{Name: "db", Port: 1}))

	got := map[string]string{}
	for d := range zone.Diff(z, z.Update(adds(after))) {
		for removed, added := range d.RRsets() {
			got[d.Owner] += fmt.Sprintf("-%s+%s", lines(zone.Result{Answer: removed}), lines(zone.Result{Answer: added}))
		}
		if d.Owner == "web.service.gossip." && (d.Old.Exists() || !d.New.Exists()) {
			t.Errorf("%s is not new", d.Owner)
		}
	}

	for owner, want := range map[string]string{
		"gossip.":                        "-[5 NS ns.gossip.]+[5 NS ns-a.gossip.]",
		"a.node.gossip.":                 `-[5 A 10.0.0.1]+[]-[5 TXT ["dc=eu"]]+[5 TXT ["dc=us"]]-[]+[5 AAAA fd00::1]`,
		"_services._dns-sd._udp.gossip.": "-[]+[0 PTR _web._tcp.gossip.]",
	} {
		if got[owner] != want {
			t.Errorf("%s:\ngot  %s\nwant %s", owner, got[owner], want)
		}
	}
}
