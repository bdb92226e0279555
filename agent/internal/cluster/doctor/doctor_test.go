package doctor_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/x/suggest"
)

// These are all combinations of blocked directions, with the same tests as in the agent.
func TestDeduce(t *testing.T) {
	t.Parallel()
	for blocked := range 16 {
		uo, ui, to, ti := blocked&1 == 0, blocked&2 == 0, blocked&4 == 0, blocked&8 == 0
		trials := doctor.Trials{UDPUDP: uo && ui, TCPTCP: to && ti}
		if !trials.UDPUDP || !trials.TCPTCP {
			trials.UDPTCP, trials.TCPUDP = uo && ti, to && ui
		}
		if !to {
			trials.ConnectError = "no answer within 3s"
		}
		var m doctor.Member
		m.Deduce(trials)
		for _, way := range []struct {
			name string
			got  doctor.Answer
			open bool
		}{{"UDP out", m.UDPOut, uo}, {"UDP in", m.UDPIn, ui}, {"TCP out", m.TCPOut, to}, {"TCP in", m.TCPIn, ti}} {
			if way.got == doctor.Yes && !way.open || way.got == doctor.No && way.open {
				t.Errorf("%+v: %s is %v", trials, way.name, way.got)
			}
			// If one direction is blocked, it is always found, no matter which others are open.
			if one := blocked == 1 || blocked == 2 || blocked == 4 || blocked == 8; one && way.got == doctor.Unknown {
				t.Errorf("%+v: %s is unknown", trials, way.name)
			}
		}
	}
	var m doctor.Member
	m.Deduce(doctor.Trials{}) // it can be connected to and says nothing: hangs, or has another key
	if m.TCPOut != doctor.Yes || m.TCPIn != doctor.Unknown || m.UDPOut != doctor.Unknown {
		t.Errorf("got %+v", m)
	}
}

func addr(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }

// well returns a member without faults, and the local agent.
func well() (doctor.Member, doctor.Local) {
	heard, there := 10*time.Millisecond, int64(10)
	self := doctor.Local{Name: "me", Addr: addr("10.0.0.1:7946"), RPCAddr: "127.0.0.1:7373", Alive: 3}
	return doctor.Member{
		Name: "web", Addr: addr("10.0.0.2:7946"), UDPOut: doctor.Yes, UDPIn: doctor.Yes, TCPOut: doctor.Yes, TCPIn: doctor.Yes,
		Sent: 10, RTT: time.Millisecond, SizeTried: true, SizeOut: 1472, SizeIn: 1472, Blur: time.Millisecond, Heard: &heard,
		Health: &doctor.Health{Addr: "10.0.0.1:7946", Alive: 3, Heard: &there},
	}, self
}

func TestFindings(t *testing.T) {
	t.Parallel()
	never := int64(-1)
	long := time.Minute
	for name, tt := range map[string]struct {
		change func(m *doctor.Member, self *doctor.Local)
		check  string // of the one finding that is not ok
		level  api.Level
		text   string // in it
	}{
		"well":       {func(*doctor.Member, *doctor.Local) {}, "", "", ""},
		"loss":       {func(m *doctor.Member, _ *doctor.Local) { m.Lost = 1 }, "udp", api.LevelWarn, "1 of 10 packets lost"},
		"much loss":  {func(m *doctor.Member, _ *doctor.Local) { m.Lost = 4 }, "udp", api.LevelFault, "4 of 10"},
		"udp out":    {func(m *doctor.Member, _ *doctor.Local) { m.UDPOut = doctor.No }, "udp", api.LevelFault, "packets to it are lost; packets from it arrive"},
		"udp in":     {func(m *doctor.Member, _ *doctor.Local) { m.UDPIn = doctor.No }, "udp", api.LevelFault, "packets to it arrive; packets from it are lost"},
		"tcp out":    {func(m *doctor.Member, _ *doctor.Local) { m.TCPOut, m.TCPError = doctor.No, "timeout" }, "tcp", api.LevelFault, "this agent cannot connect to it (timeout)"},
		"tcp in":     {func(m *doctor.Member, _ *doctor.Local) { m.TCPIn = doctor.No }, "tcp", api.LevelFault, "it cannot connect to this agent"},
		"small":      {func(m *doctor.Member, _ *doctor.Local) { m.SizeOut, m.SizeIn = 1400, 1400 }, "", "", ""},
		"mtu":        {func(m *doctor.Member, _ *doctor.Local) { m.SizeOut, m.SizeIn = 1200, 1472 }, "size", api.LevelFault, "up to 1200 bytes arrive there and up to 1472 bytes arrive here"},
		"no size":    {func(m *doctor.Member, _ *doctor.Local) { m.SizeOut = 0; m.SizeError = "message too long" }, "size", api.LevelFault, "of 512 bytes or more do not arrive there"},
		"skew":       {func(m *doctor.Member, _ *doctor.Local) { m.Skew = -time.Second }, "clock", api.LevelWarn, "is 1s behind the clock of this host"},
		"much skew":  {func(m *doctor.Member, _ *doctor.Local) { m.Skew = time.Hour }, "clock", api.LevelFault, "is 1h0m0s ahead of the clock of this host"},
		"blur":       {func(m *doctor.Member, _ *doctor.Local) { m.Skew, m.Blur = 6*time.Second, 7*time.Second }, "", "", ""},
		"other addr": {func(m *doctor.Member, _ *doctor.Local) { m.Health.Addr = "10.0.0.9:7946" }, "address", api.LevelFault, "it knows this agent as 10.0.0.9:7946, but this agent announces 10.0.0.1:7946"},
		"translated": {func(m *doctor.Member, _ *doctor.Local) {
			m.Health.Heard, m.Health.Strangers = &never, []string{"192.0.2.1:5"}
		}, "address", api.LevelWarn, "perhaps from 192.0.2.1:5"},
		"its nat":  {func(m *doctor.Member, _ *doctor.Local) { m.Heard = &long }, "address", api.LevelWarn, "packets from it arrive, but not from 10.0.0.2:7946"},
		"queues":   {func(m *doctor.Member, _ *doctor.Local) { m.Health.Queues[2] = 300 }, "load", api.LevelWarn, "300 events wait"},
		"full":     {func(m *doctor.Member, _ *doctor.Local) { m.Health.Queues[0] = 4096 }, "load", api.LevelFault, "4096 intents"},
		"slow":     {func(m *doctor.Member, _ *doctor.Local) { m.Health.Score, m.Health.Waiting = 3, 1000 }, "load", api.LevelWarn, "1000 events wait for event handlers; probes fail or are late"},
		"doubt":    {func(m *doctor.Member, _ *doctor.Local) { m.Health.Distrust = "cut off" }, "view", api.LevelWarn, "cut off"},
		"view":     {func(m *doctor.Member, _ *doctor.Local) { m.Health.Alive = 2 }, "view", api.LevelWarn, "it sees 2 members alive, this agent sees 3"},
		"shared":   {func(m *doctor.Member, _ *doctor.Local) { m.Shared = []string{"db"} }, "address", api.LevelFault, "db announces the same address, 10.0.0.2:7946"},
		"old echo": {func(m *doctor.Member, _ *doctor.Local) { m.Heard, m.Health.Heard = nil, nil }, "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, self := well()
			tt.change(&m, &self)
			bad := 0
			for _, f := range m.Examine(self) {
				if f.Level == api.LevelOK {
					continue
				}
				bad++
				if f.Check != tt.check || f.Level != tt.level || !strings.Contains(f.Text, tt.text) || f.Remedy == "" {
					t.Errorf("got %+v", f)
				}
			}
			if want := tt.check != ""; (bad == 1) != want {
				t.Errorf("%d findings are bad", bad)
			}
		})
	}
}

func TestFindingsOfTheUnreachable(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		m    doctor.Member
		want string
	}{
		{doctor.Member{TCPOut: doctor.No, TCPRefused: true}, "no program listens on"},
		{doctor.Member{TCPOut: doctor.No, TCPError: "no route"}, "this agent cannot connect to it: no route"},
		{doctor.Member{TCPOut: doctor.No}, "data does not arrive"},
		{doctor.Member{TCPOut: doctor.Yes}, "no answer arrives"},
		{doctor.Member{}, "could not be tried"},
		// Everything is lost in one direction.
		{doctor.Member{Alive: true, TCPOut: doctor.No, TCPError: "timeout"}, "run `gossip doctor me` on web"},
		{doctor.Member{Alive: true, TCPOut: doctor.No, TCPError: "timeout", UDPOut: doctor.No, UDPIn: doctor.Yes}, "packets to 10.0.0.2 are lost"},
		{doctor.Member{Alive: true, TCPOut: doctor.No, TCPError: "timeout", UDPOut: doctor.Yes, UDPIn: doctor.No, Via: "db"}, "the agent runs, it answers through db"},
		{doctor.Member{TCPOut: doctor.No, TCPError: "timeout"}, "check whether the host is up"},
		// Another agent has the address.
		{doctor.Member{Answered: "new"}, "[{address fault new answers at 10.0.0.2:7946, not web if web is gone, run `" + suggest.Command("gossip force-leave web") + "`"},
		{doctor.Member{Answered: "new", Alive: true}, "[{address fault new answers at 10.0.0.2:7946, not web set -advertise"},
		{doctor.Member{Serf: true, TCPOut: doctor.Yes, Shared: []string{"new"}}, "[{address fault new announces the same address"},
		{doctor.Member{Serf: true, TCPOut: doctor.Yes, Query: doctor.No}, "does not answer a query"},
		{doctor.Member{UDPOut: doctor.No, UDPIn: doctor.No, TCPOut: doctor.Yes, TCPIn: doctor.Yes}, "packets are lost in both directions"},
	} {
		tt.m.Name, tt.m.Addr = "web", addr("10.0.0.2:7946")
		if got := fmt.Sprint(tt.m.Examine(doctor.Local{Name: "me"})); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s, want %q", tt.m, got, tt.want)
		}
	}
}

func TestLocalFindings(t *testing.T) {
	t.Parallel()
	m, self := well()
	for name, tt := range map[string]struct {
		change func(l *doctor.Local)
		check  string
		level  api.Level
	}{
		"well":     {func(*doctor.Local) {}, "", ""},
		"loopback": {func(l *doctor.Local) { l.Addr = addr("127.0.0.1:7946") }, "address", api.LevelFault},
		"anywhere": {func(l *doctor.Local) { l.Addr = addr("0.0.0.0:7946") }, "address", api.LevelFault},
		"shared":   {func(l *doctor.Local) { l.Shared = []string{"db"} }, "address", api.LevelFault},
		"failed":   {func(l *doctor.Local) { l.Failed = 1 }, "view", api.LevelWarn},
		"doubt":    {func(l *doctor.Local) { l.Distrust = "not joined" }, "view", api.LevelWarn},
		"isolated": {func(l *doctor.Local) { l.Distrust, l.Isolated = "silence", true }, "view", api.LevelFault},
		"open rpc": {func(l *doctor.Local) { l.RPCAddr = "0.0.0.0:7373" }, "rpc", api.LevelWarn},
		"auth":     {func(l *doctor.Local) { l.RPCAddr, l.RPCAuth = "0.0.0.0:7373", true }, "", ""},
		"dns":      {func(l *doctor.Local) { l.DNSAddr, l.DNSError = "127.0.0.1:8600", "timeout" }, "dns", api.LevelFault},
		"recursor": {func(l *doctor.Local) { l.DNSAddr, l.Recursors = "127.0.0.1:8600", []string{"timeout"} }, "dns", api.LevelWarn},
		"refused":  {func(l *doctor.Local) { l.DNSAddr, l.DNSRefused = "127.0.0.1:8600", []string{"172.18.0.0/16"} }, "dns", api.LevelWarn},
		"dns well": {func(l *doctor.Local) { l.DNSAddr = "127.0.0.1:8600" }, "", ""},
		"dropped":  {func(l *doctor.Local) { l.Dropped = 5 }, "events", api.LevelWarn},
	} {
		l := self
		tt.change(&l)
		for _, f := range l.Examine([]doctor.Member{m}) {
			if want := f.Check == tt.check; (f.Level != api.LevelOK) != want || want && (f.Level != tt.level || f.Remedy == "") {
				t.Errorf("%s: got %+v", name, f)
			}
		}
	}
	l := self
	l.Addr = addr("127.0.0.1:7946")
	if doctor.Faulty(l.Examine(nil)) {
		t.Error("a cluster on loopback alone is no fault")
	}
}

func TestVerdict(t *testing.T) {
	t.Parallel()
	m, self := well()
	cases := func(change ...func(*doctor.Member)) []doctor.Case {
		var list []doctor.Case
		for i, f := range change {
			m := m
			h := *m.Health
			m.Health, m.Name = &h, fmt.Sprintf("m%d", i)
			f(&m)
			list = append(list, doctor.Case{Member: m, Findings: m.Examine(self)})
		}
		return list
	}
	fine := func(*doctor.Member) {}
	noUDP := func(m *doctor.Member) { m.UDPIn = doctor.No }
	smallMTU := func(m *doctor.Member) { m.SizeOut = 1200 }
	for _, tt := range []struct {
		cases []doctor.Case
		want  string
	}{
		{nil, "This agent is healthy; there is no other member to test."},
		{cases(fine), "No fault found between this agent and m0."},
		{cases(fine, fine), "No fault found between this agent and the 2 members tested."},
		{cases(fine, noUDP), "m1: packets from it are lost (udp).|1 of 2 members tested are healthy as seen from here."},
		{cases(fine, smallMTU), "m1: large packets are lost (size).|1 of 2 members tested are healthy as seen from here."},
		{cases(smallMTU, smallMTU), "The test of large packets fails with all 2 members that were tested: the cause is most likely at this agent or its host.|" +
			"0 of 2 members tested are healthy as seen from here."},
		{cases(noUDP, noUDP), "UDP fails with all 2 members that were tested: the cause is most likely at this agent or its host.|" +
			"0 of 2 members tested are healthy as seen from here."},
	} {
		if got := strings.Join(doctor.Verdict(self.Examine(nil), tt.cases), "|"); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
	l := self
	l.Distrust, l.Isolated = "silence", true
	if got := strings.Join(doctor.Verdict(l.Examine(nil), cases(fine)), "|"); got != "This agent: view: 3 alive; silence." {
		t.Errorf("got %s", got)
	}
}

func TestSeedsAreNotesWhileTheAgentReachesItsCluster(t *testing.T) {
	t.Parallel()
	seed := addr("10.0.0.9:7946")
	for name, c := range map[string]struct {
		local                   doctor.Local
		inCluster, alone, apart api.Level
	}{
		"silent":          {doctor.Local{SilentSeeds: []string{"a"}}, api.LevelOK, api.LevelWarn, api.LevelFault},
		"gone":            {doctor.Local{SeedsGone: true}, api.LevelOK, api.LevelWarn, api.LevelWarn},
		"another cluster": {doctor.Local{Seeds: []doctor.Seed{{Addr: seed, Refusal: "key"}}}, api.LevelFault, api.LevelFault, api.LevelFault},
		"split":           {doctor.Local{Seeds: []doctor.Seed{{Addr: seed, Apart: true}}}, api.LevelFault, api.LevelFault, api.LevelFault},
	} {
		level := func(alive int, distrust string) api.Level {
			c.local.Alive, c.local.Distrust = alive, distrust
			found := c.local.Examine(nil)
			return found[slices.IndexFunc(found, func(f api.Finding) bool { return f.Check == "seeds" })].Level
		}
		if got := [...]api.Level{level(3, ""), level(1, ""), level(3, "isolated")}; got != [...]api.Level{c.inCluster, c.alone, c.apart} {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
