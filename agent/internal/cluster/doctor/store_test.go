package doctor

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

func TestVerdictNamesProblems(t *testing.T) {
	t.Parallel()
	both := func(m api.KVMember) Stores { return Stores{Members: map[string]api.KVMember{"b": m, "c": m}} }
	busy := both(api.KVMember{Status: api.KVOther})
	busy.Busy = true
	for _, tt := range []struct {
		local   Local
		healthy bool
		want    string
	}{
		{Local{Alive: 1, Failed: 3, FailedNames: []string{"x", "y", "z"}}, false, "3 of 4 members have failed: x, y, z."},
		{Local{Alive: 3, Failed: 1, FailedNames: []string{"x"}}, true, "1 of 4 members has failed: x."},
		{Local{Stores: both(api.KVMember{Status: api.KVOther})}, false, "b, c: entries: its store (0 entries) differs"},
		{Local{Stores: busy}, true, "while entries are changing"},
		{Local{Stores: both(api.KVMember{Failing: 2, FailingKey: "k"})}, false, `b, c: handlers: the handlers of 2 entries fail, such as "k".`},
		{Local{Stores: both(api.KVMember{Unsaved: "no space"})}, false, "cannot save entries: no space"},
		{Local{Name: "b", Stores: both(api.KVMember{Problems: []string{"7 were set aside"}})}, true, "This agent: entries: 7 were set aside."},
		{Local{Stores: Stores{Frozen: true}}, true, "This agent: entries: the store is frozen."},
	} {
		own := tt.local.Examine(nil)
		cases := []Case{{Member{Name: "b"}, tt.local.Stores.Examine("b")}, {Member{Name: "c"}, tt.local.Stores.Examine("c")}}
		got := strings.Join(Verdict(own, cases), "\n")
		if healthy := !Faulty(own) && !Faulty(cases[0].Findings); healthy != tt.healthy || !strings.Contains(got, tt.want) {
			t.Errorf("got healthy=%t, %q, want %t, %q", healthy, got, tt.healthy, tt.want)
		}
	}
}

func TestFailedInstallNamesItsService(t *testing.T) {
	t.Parallel()
	s := Stores{Members: map[string]api.KVMember{"a": {Failing: 1, FailingKey: api.DeployKey("web")}}}
	if f := s.Examine("a")[0]; f.Text != "the install of web fails" || !strings.HasPrefix(f.Remedy, "run `"+suggest.Command("gossip deploy web")+"` ") {
		t.Errorf("got %+v", f)
	}
}

// Without sudo, 'kv status' hides the output of handlers, and 'kv rollback' is refused.
func TestRemedyForAHandlerWorksAsPrinted(t *testing.T) {
	t.Parallel()
	s := Stores{Members: map[string]api.KVMember{"a": {Failing: 1, FailingKey: "k"}}, Plain: map[string]bool{"k": true}}
	remedy := s.Examine("a")[0].Remedy
	for _, want := range []string{"`" + suggest.Command("gossip kv status") + " ", "`" + suggest.Command("gossip kv rollback") + " "} {
		if !strings.Contains(remedy, want) {
			t.Errorf("got %q, want %q", remedy, want)
		}
	}
}

func TestWarningAboutLoadHasOnlyItsCause(t *testing.T) {
	t.Parallel()
	if f := load("load", [3]int{}, 1, 0); f.Text != "probes fail or are late (health score 1)" {
		t.Errorf("got %+v", f)
	}
}
