package decide_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
)

func TestOverrideList(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var l decide.OverrideList
	for i, o := range []decide.Override{
		{Kind: decide.Hold, Service: "web", Until: at.Add(time.Minute)},
		{Kind: decide.Hold, Service: "web", Until: at.Add(time.Hour)}, // replaces the previous one
		{Kind: decide.Drain, Service: "web", Member: "a", Until: at.Add(2 * time.Hour)},
		{Kind: decide.Drain, Service: "web", Member: "b", Until: at.Add(2 * time.Hour)},
		{Kind: decide.Ack, Service: "db", Set: "abc", Until: at.Add(time.Minute)},
		{Kind: decide.Hold, Target: "nginx/www", Until: at.Add(time.Minute)},
	} {
		var err error
		if l, err = l.Add(o); err != nil {
			t.Fatalf("%d: %v", i, err)
		}
	}
	all, next := l.Services(at)
	web, db := all["web"], all["db"]
	if len(l) != 5 || !next.Equal(at.Add(time.Minute)) || web.Hold != "on hold by an operator until 2026-01-01T01:00:00Z" || !web.Drain["a"] || !web.Drain["b"] || web.Ack != "" || db.Ack != "abc" {
		t.Errorf("got %v: %+v, next %v", l, all, next)
	}
	if l.Held("nginx/www", at).IsZero() || !l.Held("nginx/www", at.Add(time.Minute)).IsZero() || !l.Held("nginx/other", at).IsZero() {
		t.Error("the hold of the target is wrong")
	}
	if later := l.Live(at.Add(time.Minute)); len(later) != 3 {
		t.Errorf("a minute later: %v", later)
	}
	if got := l.Spent("db"); len(got) != 4 {
		t.Errorf("spent: %v", got)
	}
	for _, tt := range []struct {
		service, member, target string
		n                       int
	}{{"web", "a", "", 1}, {"web", "", "", 3}, {"", "", "nginx/www", 1}, {"other", "", "", 0}, {"", "", "", 0}} {
		if _, n := l.Resume(tt.service, tt.member, tt.target); n != tt.n {
			t.Errorf("resume %+v: %d", tt, n)
		}
	}
	for i := range decide.MaxOverrides {
		l, _ = l.Add(decide.Override{Kind: decide.Drain, Service: "x", Member: string(rune('0' + i)), Until: at.Add(time.Hour)})
	}
	if _, err := l.Add(decide.Override{Kind: decide.Hold, Service: "y"}); err == nil || len(l) != decide.MaxOverrides {
		t.Errorf("%d overrides, %v", len(l), err)
	}
}

// TestOverrides: an operator uses drain, hold and ack.
func TestOverrides(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {Known: true, Last: active("a b c")}})
	at := start
	step := func(view string, distrust string, over decide.Overrides) decide.Status {
		at = at.Add(time.Second)
		st, _ := d.Step(at, decide.View{Members: members(view), Distrust: distrust, Overrides: map[string]decide.Overrides{"web": over}}, true)
		return st[0]
	}
	if st := step("a b c", "", decide.Overrides{Drain: map[string]bool{"a": true}}); set(st.Service) != "a+drain b c" {
		t.Errorf("drained: %q", set(st.Service))
	}
	if st := step("a b c", "", decide.Overrides{}); set(st.Service) != "a b c" {
		t.Errorf("resumed: %q", set(st.Service))
	}
	st := step("a=left b=failed c", "", decide.Overrides{Hold: "an operator holds it"})
	if set(st.Service) != "a b c" || len(st.Held) != 2 || st.Held[0].Reason != "an operator holds it" || st.Service.HoldReason == "" || st.HeldSet != "" {
		t.Errorf("held: %q, %v", set(st.Service), st.Held)
	}
	st = step("a b=failed c=failed", "the agent is isolated", decide.Overrides{Ack: "000000000000"})
	if set(st.Service) != "a b c" || st.HeldSet == "" || st.AckSpent {
		t.Errorf("wrong set acked: %q", set(st.Service))
	}
	st = step("a b=failed c=failed", "the agent is isolated", decide.Overrides{Ack: st.HeldSet})
	if set(st.Service) != "a" || !st.AckSpent || len(st.Held) > 0 {
		t.Errorf("acked: %q, %+v", set(st.Service), st.Held)
	}
	if st = step("a=failed", "", decide.Overrides{}); set(st.Service) != "a" || len(st.Held) != 1 || st.HeldSet != "" {
		t.Errorf("the last one: %q, %+v; an ack of %q is offered, which would not help", set(st.Service), st.Held, st.HeldSet)
	}
}

// An order affects only its own kind, service and target.
func TestOverridesAreIndependent(t *testing.T) {
	t.Parallel()
	orders := []decide.Override{
		{Kind: decide.Hold, Service: "web", Until: start.Add(3 * sec)},
		{Kind: decide.Ack, Service: "web", Until: start.Add(sec)},
		{Kind: decide.Ack, Service: "db", Until: start.Add(2 * sec)},
		{Kind: decide.Hold, Target: "nginx/a", Until: start.Add(4 * sec)},
		{Kind: decide.Hold, Target: "nginx/b", Until: start.Add(5 * sec)},
	}
	var list decide.OverrideList
	for _, o := range orders {
		list, _ = list.Add(o)
	}
	if !slices.Equal(list, orders) {
		t.Fatalf("got %v", list)
	}

	without := func(n int) []decide.Override { return slices.Delete(slices.Clone(orders), n, n+1) }
	if got := list.Spent("web"); !slices.Equal(got, without(1)) {
		t.Errorf("after the ack of web was used: %v", got)
	}
	if got, _ := list.Resume("", "", "nginx/a"); !slices.Equal(got, without(3)) {
		t.Errorf("after nginx/a was resumed: %v", got)
	}
	if services, next := list.Services(start); len(services) != 2 || !next.Equal(start.Add(sec)) {
		t.Errorf("got %+v until %v", services, next)
	}
}
