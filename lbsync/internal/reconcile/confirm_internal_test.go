package reconcile

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func TestVerdictsOfATarget(t *testing.T) {
	t.Parallel()
	at := netip.MustParseAddrPort("10.0.0.1:80")
	servers := []pool.Server{{Name: "a", Addr: at.Addr(), Port: at.Port()}}
	for name, c := range map[string]struct {
		server              adapter.ActualServer
		oldWorkers          int
		peers               map[netip.AddrPort]bool
		idle, overdue, used bool // which questions are confirmed
	}{
		"in use":            {used: true},
		"on probation":      {server: adapter.ActualServer{Health: adapter.Down}},
		"drained":           {server: adapter.ActualServer{Draining: true}, idle: true, overdue: true},
		"request in flight": {server: adapter.ActualServer{Draining: true, Sessions: 1, InFlight: 1}, overdue: true},
		"cookies":           {server: adapter.ActualServer{Draining: true, Sessions: -1}},
		"cookies, parked":   {server: adapter.ActualServer{Out: true, Sessions: -1}, idle: true, overdue: true},
		"parked, in flight": {server: adapter.ActualServer{Out: true, Sessions: -1, InFlight: 1}, overdue: true},
		"old worker":        {server: adapter.ActualServer{Draining: true}, oldWorkers: 1, overdue: true},
		"old connection":    {server: adapter.ActualServer{Draining: true}, oldWorkers: 1, peers: map[netip.AddrPort]bool{at: true}, overdue: true},
		"to another port": {server: adapter.ActualServer{Draining: true}, oldWorkers: 1,
			peers: map[netip.AddrPort]bool{netip.AddrPortFrom(at.Addr(), 81): true}, idle: true, overdue: true},
	} {
		c.server.Service, c.server.Name = "web", "a"
		var target targetState
		target.actual = adapter.Actual{OldWorkers: c.oldWorkers, OldPeers: c.peers, Servers: []adapter.ActualServer{c.server, {Service: "web", Name: "b", InFlight: 9}}}
		// The time for requests begins when the change is applied, however old the question is.
		now, web := time.Now(), config.Service{Name: "web", Drain: config.Drain{Timeout: time.Minute}}
		q := question{first: now.Add(-time.Hour), closed: map[[2]string]time.Time{}}
		idle, overdue, used := q.drained(now, target, web, servers, false), q.drained(now.Add(time.Minute), target, web, servers, false), target.uses("web", servers)
		if (idle.waits == "") != c.idle || (overdue.waits == "") != c.overdue || (used.waits == "") != c.used ||
			(overdue.warning != "") != (c.overdue && !c.idle) {
			t.Errorf("%s: idle %+v, overdue %+v, used %+v", name, idle, overdue, used)
		}
	}
	postponed := targetState{status: TargetStatus{State: Due, Waits: "reload.min_interval"}, observed: observed{gens: map[string]uint64{"web": 4}}}
	if v, final := postponed.applied("web", 5); !final || v.waits == "" {
		t.Errorf("a postponed reload is confirmed: %+v", v)
	}
}

func TestPartsAreAnnounced(t *testing.T) {
	t.Parallel()
	blue := desired.Spec{Published: "web", Filter: desired.Filter{Tags: []string{"blue"}, Meta: map[string]string{"v": "2"}}}
	zones := desired.Spec{Tags: []desired.Match{{Key: "env", Exact: "prod"}, {Key: "zone", Pattern: regexp.MustCompile("^[ab]$")}}}
	l := Loop{workers: []*worker{workerOf(config.Target{Services: []string{"web", "blue", "db"}})}, cfg: &config.Config{
		Services: []config.Service{{Name: "web"}, {Name: "blue", Spec: blue}, {Name: "unused", Spec: blue}, {Name: "db", Spec: zones}},
	}}
	const want = "[{web [blue] map[v:2] map[] map[]} {db [] map[] map[env:prod] map[zone:^[ab]$]}]"
	if got := fmt.Sprint(l.announcement().Parts); got != want {
		t.Errorf("got %s", got)
	}
}
