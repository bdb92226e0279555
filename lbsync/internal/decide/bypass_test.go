package decide_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// suspicion is a step of TestBypass. Its lists of members have the form of the function members.
type suspicion struct {
	members, suspects string
	silent            string // members whose ports do not answer
	change            func(*decide.View)
	tested, bypassed  string
}

func portOf(member string) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 1, member[0]}), 80)
}

func (s suspicion) view() decide.View {
	v := decide.View{Members: members(s.members), Suspects: strings.Fields(s.suspects), Unanswered: map[netip.AddrPort]bool{}}
	v.Bypass = map[string]decide.BypassMeans{"web": decide.BypassAtRuntime}
	for name := range strings.FieldsSeq(s.silent) {
		v.Unanswered[portOf(name)] = true
	}
	if s.change != nil {
		s.change(&v)
	}
	return v
}

func changeMembers(names string, change func(*api.Member)) func(*decide.View) {
	return func(v *decide.View) {
		for i := range v.Members {
			if slices.Contains(strings.Fields(names), v.Members[i].Name) {
				change(&v.Members[i])
			}
		}
	}
}

func TestBypass(t *testing.T) {
	t.Parallel()
	lost := suspicion{members: "a b c", suspects: "a", silent: "a", tested: "a", bypassed: "a"}
	backups := func(names string) func(*decide.View) {
		return changeMembers(names, func(m *api.Member) {
			m.Tags = nil
			m.Registered = []service.Instance{{ID: "web", Name: "web", Port: 80, Weight: 100, Priority: 1, Status: service.Passing}}
		})
	}
	held := func(names string) func(*decide.View) {
		return changeMembers(names, func(m *api.Member) { m.Held = true })
	}
	distrust := func(v *decide.View) { v.Distrust = "it has just started" }
	othersDown := func(v *decide.View) {
		down := instance.Fact{Present: true, Down: true, HealthKnown: true}
		v.Facts = map[string]decide.Facts{"web": {Checked: true, Servers: map[string]instance.Fact{"b": down, "c": down}}}
	}

	for name, steps := range map[string][]suspicion{
		"a suspicion alone only starts a test": {{members: "a b c"}, {members: "a b c"}, {members: "a b c", suspects: "a", tested: "a"}},
		"a silent port alone does nothing":     {{members: "a b c", silent: "a"}},
		"a refutation ends it":                 {lost, {members: "a b c", silent: "a"}},
		"an answer ends it":                    {lost, {members: "a b c", suspects: "a", tested: "a"}},
		"it lasts through failed_grace":        {lost, {members: "a=failed b c", silent: "a", tested: "a", bypassed: "a"}},
		"an answer ends it, as with keep_while_up": {
			lost, {members: "a=failed b c", tested: "a"},
		},
		"it outlasts the hold with which each failure begins": {
			lost,
			{members: "a=failed b c", silent: "a", change: held("a"), tested: "a", bypassed: "a"},
			{members: "a=failed b c", silent: "a", tested: "a", bypassed: "a"},
		},
		"a hold of the last instances ends it": {
			lost, {members: "a=failed b=failed c=failed", silent: "a", change: held("a b c"), tested: "a"},
		},
		"an agent that reports no suspicion changes nothing": {{members: "a b c"}, {members: "a=failed b c", silent: "a"}},
		"half of the servers": {
			{members: "a b c d", suspects: "a b", silent: "a b", tested: "a b", bypassed: "a b"},
		},
		"most servers":    {lost, {members: "a b c", suspects: "a b", silent: "a b", tested: "a b"}},
		"the only server": {{members: "a", suspects: "a", silent: "a", tested: "a"}},
		"a suspected server that answers still serves": {
			{members: "a b c", suspects: "a b", silent: "a", tested: "a b", bypassed: "a"},
		},
		"the others drain": {lost, {members: "a b+drain c+drain", suspects: "a", silent: "a", tested: "a"}},
		"the others fail":  {lost, {members: "a b=failed c=failed", suspects: "a", silent: "a", tested: "a"}},
		"the others are down in the load balancer": {
			lost, {members: "a b c", suspects: "a", silent: "a", change: othersDown, tested: "a"},
		},
		"backups do not count": {{members: "a b c", suspects: "a", silent: "a", change: backups("b c"), tested: "a"}},
		"a backup beside another": {
			{members: "a b c", suspects: "a", silent: "a", change: backups("a b"), tested: "a", bypassed: "a"},
		},
		"it needs no trust in the agent, as just after a start": {
			{members: "a b c", suspects: "a", silent: "a", change: distrust, tested: "a", bypassed: "a"},
			{members: "a b c", suspects: "a", change: distrust, tested: "a"},
		},
		"no load balancer can do it any more": {
			lost, {members: "a b c", suspects: "a", silent: "a", change: func(v *decide.View) { v.Bypass = nil }},
		},
		"an operator holds the service": {lost, {members: "a b c", suspects: "a", silent: "a", change: func(v *decide.View) {
			v.Overrides = map[string]decide.Overrides{"web": {Hold: "an operator holds it"}}
		}}},
	} {
		d := decide.New(web(graceful), map[string]decide.Initial{"web": {Known: true, Last: active(steps[0].members)}})
		for n, step := range steps {
			statuses, _ := d.Step(start.Add(time.Duration(n)*time.Millisecond), step.view(), true)
			var tested []string
			for _, test := range statuses[0].Tests {
				tested = append(tested, string(test.Addr.Addr().As4()[3]))
			}
			bypassed := strings.Join(statuses[0].Service.Bypassed, " ")
			if strings.Join(tested, " ") != step.tested || bypassed != step.bypassed {
				t.Errorf("%s, step %d: tests %v and bypasses %q, want %q and %q", name, n, tested, bypassed, step.tested, step.bypassed)
			}
		}
	}
}

func TestBypassChangesNoInstance(t *testing.T) {
	t.Parallel()
	d := decide.New(web(graceful), map[string]decide.Initial{"web": {Known: true, Last: active("a b c d")}})
	calm, _ := d.Step(start, suspicion{members: "a b c d"}.view(), false)

	statuses, again := d.Step(start, suspicion{members: "a b c d", suspects: "a b", silent: "a"}.view(), false)
	st := statuses[0]
	if st.Moved || st.SaveNow || st.Pending || !again.IsZero() || set(st.Service) != "a b c d" || st.Gen == calm[0].Gen {
		t.Errorf("the status is %+v, and the next step at %v", st, again)
	}
	if peers := st.Tests[0].Peers; !slices.Equal(peers, []netip.AddrPort{portOf("c"), portOf("d")}) {
		t.Errorf("the peers are %v", peers)
	}
	if why, _ := d.Why("web", "a"); !why.In {
		t.Errorf("before a load balancer has applied it: %+v", why)
	}
	applied := func(v *decide.View) { v.Facts = map[string]decide.Facts{"web": {Bypassed: []string{"a"}}} }
	d.Step(start, suspicion{members: "a b c d", suspects: "a b", silent: "a", change: applied}.view(), false)
	if why, _ := d.Why("web", "a"); why.In || !strings.Contains(why.Rule, "do not answer") {
		t.Errorf("why: %+v", why)
	}

	statuses, _ = d.Step(start, suspicion{members: "a b c d"}.view(), false)
	if !statuses[0].Service.Equal(calm[0].Service) {
		t.Errorf("after the refutation: %+v", statuses[0].Service)
	}
}

// During a failover, both primaries pass their checks for a moment. A bypass of the new one would send
// all writes to the old one.
func TestPrimaryIsNotBypassed(t *testing.T) {
	t.Parallel()
	services := web(graceful)
	services[0].TCP = true
	d := decide.New(services, map[string]decide.Initial{"web": {Known: true, Last: active("a b")}})
	d.Step(start, suspicion{members: "a b+drain"}.view(), true)
	d.Step(start, suspicion{members: "a b"}.view(), true)

	newPrimarySilent := suspicion{members: "a b", suspects: "b", silent: "b"}
	if statuses, _ := d.Step(start.Add(time.Second), newPrimarySilent.view(), true); len(statuses[0].Service.Bypassed) > 0 {
		t.Errorf("during the overlap, %v is bypassed", statuses[0].Service.Bypassed)
	}
	if statuses, _ := d.Step(start.Add(2*time.Minute), newPrimarySilent.view(), true); len(statuses[0].Service.Bypassed) != 1 {
		t.Errorf("of two equal servers, %v is bypassed", statuses[0].Service.Bypassed)
	}
}
