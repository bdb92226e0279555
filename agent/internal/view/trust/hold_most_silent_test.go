package trust_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

func TestJudge(t *testing.T) {
	t.Parallel()
	instance := func(name string, port uint16, edit ...func(*service.Instance)) service.Instance {
		i := service.Instance{ID: name, Name: name, Port: port, Weight: 1, Status: service.Passing}
		for _, f := range edit {
			f(&i)
		}
		return i
	}
	checked := func(i *service.Instance) { i.Detail = &service.Detail{PortChecked: true} }
	critical := func(i *service.Instance) { i.Status = service.Critical }
	kept := func(i *service.Instance) { i.Status, i.KeepCritical = service.Critical, true }
	otherCheck := func(i *service.Instance) { i.Detail = &service.Detail{} }
	id := func(id string) func(*service.Instance) { return func(i *service.Instance) { i.ID = id } }
	at := func(addr string) func(*service.Instance) { return func(i *service.Instance) { i.Address = addr } }
	// The number of a port is its result.
	const accepts, refuses, silent, untested = uint16(trust.Accepts), uint16(trust.Refuses), uint16(trust.Silent), 99
	type list = []service.Instance
	web, held := list{instance("web", 80)}, &trust.Verdict{Held: true}
	tests := []struct {
		name                      string
		lost, survivor            list
		failover, alone, replaced bool
		want                      *trust.Verdict
	}{
		{name: "accepts", lost: list{instance("web", accepts)}, survivor: web, want: &trust.Verdict{Held: true, Reached: "web"}},
		{name: "silent beside a survivor", lost: list{instance("WEB", silent)}, survivor: web, want: &trust.Verdict{}},
		{name: "silent and the last", lost: list{instance("web", silent)}, want: held},
		{name: "the survivor is critical", lost: list{instance("web", silent)}, survivor: list{instance("web", 80, critical)}, want: held},
		{name: "silent with a failover", lost: list{instance("web", silent)}, failover: true, want: &trust.Verdict{}},
		{name: "refuses its check", lost: list{instance("web", refuses, checked)}, want: &trust.Verdict{}},
		{name: "refuses, but may use UDP", lost: list{instance("dns", refuses)}, want: held},
		{name: "alone", lost: list{instance("web", refuses, checked)}, survivor: web, alone: true, want: held},
		{name: "alone, but a port accepts", lost: list{instance("db", accepts), instance("web", silent)}, survivor: web, alone: true,
			want: &trust.Verdict{Held: true, Down: "web", Reached: "db"}},
		{name: "untested", lost: list{instance("db", accepts), instance("web", untested)}},
		{name: "another member has its address", lost: list{instance("web", accepts)}, replaced: true, want: &trust.Verdict{}},
		{name: "silent with a check, and the last", lost: list{instance("web", silent, checked)}, want: held},
		{name: "refuses, but its check uses another port", lost: list{instance("dns", refuses, otherCheck)}, want: held},
		{name: "the survivor has capitals", lost: list{instance("web", silent)},
			survivor: list{instance("Web", 80)}, want: &trust.Verdict{}},
		{name: "no port to probe", lost: list{instance("web", 0)}, survivor: web, want: &trust.Verdict{}},
		{name: "critical is not probed", lost: list{instance("web", untested, critical)}, want: held},
		{name: "silent beside one that accepts",
			lost: list{
				instance("web", accepts, id("a")),
				instance("web", accepts, id("b"), kept),
				instance("web", silent),
			},
			want: &trust.Verdict{Held: true, Down: "web", Reached: "a\nb"}},
		{name: "silent beside a critical one that accepts",
			lost: list{instance("web", accepts, id("a"), kept), instance("web", silent)},
			want: &trust.Verdict{Held: true, Reached: "a"}},
		{name: "the last of one service", lost: list{instance("db", silent), instance("web", silent)},
			survivor: web, want: &trust.Verdict{Held: true, Down: "web"}},
		{name: "no instance", want: held},
		{name: "loopback leads to this host", lost: list{instance("web", accepts, at("127.0.0.1"))}, survivor: web, want: &trust.Verdict{}},
		{name: "a survivor has the address", lost: list{instance("web", accepts, at("10.1.1.1"))},
			survivor: list{instance("web", accepts, at("10.1.1.1"))}, want: &trust.Verdict{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			survivor := addr(0).Addr()
			if tt.replaced {
				survivor = addr(1).Addr()
			}
			verdicts := trust.DecideHolds(trust.Evidence{
				View: &view.Snapshot{Members: []*view.Member{
					{Name: name(0), Addr: survivor, Status: view.StatusAlive, Registered: tt.survivor},
					{Name: name(1), Addr: addr(1).Addr(), Status: view.StatusFailed, Registered: tt.lost},
				}},
				Lost: []string{name(1)}, Alone: tt.alone, Failover: func(string) bool { return tt.failover },
				Port: func(a netip.AddrPort) trust.Port { return trust.Port(a.Port() % untested) },
			})
			if got, ok := verdicts[name(1)]; ok != (tt.want != nil) || ok && got != *tt.want {
				t.Errorf("got %+v, want %+v", verdicts, tt.want)
			}
		})
	}
}

// A probe must reach what clients reach. An instance that it cannot reach counts as silent.
func TestAddressOfAProbe(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		member, address, resolved string
		want                      string // "": no probe
	}{
		{"10.0.0.1", "", "", "10.0.0.1:80"},
		{"::ffff:10.0.0.1", "", "", "10.0.0.1:80"},
		{"10.0.0.1", "::ffff:10.0.0.2", "", "10.0.0.2:80"},
		{"10.0.0.1", "web.invalid", "10.0.0.3 10.0.0.4", "10.0.0.3:80"},
		{"10.0.0.1", "web.invalid", "", ""},
		{"10.0.0.1", "127.0.0.1", "", ""},
		{"127.0.0.2", "127.0.0.1", "", "127.0.0.1:80"},
		{"10.0.0.1", "0.0.0.0", "", ""},
		{"10.0.0.1", "fe80::1", "", ""},
	} {
		web := passing("web", 80)
		web.Address = tt.address
		web.Resolved = strings.Fields(tt.resolved)
		m := member(1, view.StatusFailed, web)
		m.Addr = netip.MustParseAddr(tt.member)

		got := ""
		trust.DecideHolds(trust.Evidence{
			View:     &view.Snapshot{Members: []*view.Member{m}},
			Lost:     []string{m.Name},
			Port:     func(a netip.AddrPort) trust.Port { got = a.String(); return trust.Accepts },
			Failover: func(string) bool { return false },
		})
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestOnlyFailedMembersGetAVerdict(t *testing.T) {
	t.Parallel()
	members := []*view.Member{member(1, view.StatusAlive), member(2, view.StatusLeft)}
	verdicts := trust.DecideHolds(trust.Evidence{
		View: &view.Snapshot{Members: members},
		Lost: []string{name(1), name(2), name(3)},
	})
	if len(verdicts) > 0 {
		t.Errorf("got %+v", verdicts)
	}
}
