package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// TestStatusOfUncheckedServers: if a load balancer does not report health, status does not show its
// servers as up. A service without servers is an outage.
func TestStatusOfUncheckedServers(t *testing.T) {
	t.Parallel()
	cfg := www()
	cfg.Nginx = &config.Nginx{}
	bubble(t, &fakeTarget{cfg: cfg}, time.Minute, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
		src.members()
		time.Sleep(time.Minute + time.Second) // not at the moment of a regular check
		if got := loop.Status().Targets[0]; got.State != reconcile.Outage || !strings.Contains(got.Error, "service web has no servers") {
			t.Errorf("without members it is %+v", got)
		}
		src.members(member("a", "10.0.0.1:80", "alive"))
		time.Sleep(time.Minute + time.Second)
		if got := loop.Status().Targets[0]; got.State != reconcile.InSync || !got.Unchecked {
			t.Errorf("with a member it is %+v", got)
		}
	})
}

func TestStatusWhileIsolated(t *testing.T) {
	t.Parallel()
	bubble(t, &fakeTarget{cfg: www()}, time.Minute, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
		src.members(member("a", "10.0.0.1:80", "alive"))
		for _, want := range []reconcile.TargetState{reconcile.Isolated, reconcile.InSync} {
			src.set(func(v *client.View) {
				v.Confidence = &api.Confidence{Synced: true, Measured: true, Isolated: want == reconcile.Isolated}
			})
			time.Sleep(time.Minute + time.Second)
			if got := loop.Status(); got.Targets[0].State != want || got.Agent.Distrust != "" {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}

// TestWhatTheAgentThinks: until the agent has joined, failed servers are held. Members that
// it suppresses count as failed. This also applies to diff, whose connection is always new.
func TestWhatTheAgentThinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg, err := config.Load(lbtest.Write(t, dir, "lbsync.hcl", head+nginxTarget))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Source.Settle = time.Minute
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	src := newSource()
	loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	at := func(name, status string) api.Member { return member(name, "10.0.0."+name+":80", status) }
	flapping := at("2", "alive")
	flapping.Damped = true
	sure, joining := &api.Confidence{Synced: true, Measured: true}, &api.Confidence{Measured: true}
	measured, held := &api.Confidence{Synced: true, Isolated: true, Measured: true}, at("3", "failed")
	held.Held = true
	for _, s := range []struct {
		what       string
		confidence *api.Confidence
		members    []api.Member
		want, held string
	}{
		{"all well", sure, []api.Member{at("1", "alive"), at("2", "alive"), at("3", "alive")}, "1 2 3", ""},
		{"not joined", joining, []api.Member{at("1", "alive"), at("2", "alive"), at("3", "failed")}, "1 2 3", "3"},
		{"not any more", sure, []api.Member{at("1", "alive"), at("2", "alive"), at("3", "failed")}, "1 2", ""},
		{"an isolated agent holds nothing", measured, []api.Member{at("1", "alive"), at("2", "alive"), at("3", "failed")}, "1 2", ""},
		{"it holds one", measured, []api.Member{at("1", "alive"), at("2", "alive"), held}, "1 2 3", "3"},
		{"flapping", sure, []api.Member{at("1", "alive"), flapping, at("3", "alive")}, "1 3", ""},
		{"most failed", nil, []api.Member{at("1", "alive"), at("2", "failed"), at("3", "failed"), at("4", "failed")}, "1 3", "3"},
		{"a stock Serf agent says nothing", nil, []api.Member{at("1", "alive"), at("2", "alive"), at("3", "failed")}, "1 2", ""},
	} {
		src.members(s.members...)
		src.set(func(v *client.View) { v.Confidence, v.Since = s.confidence, time.Now() })
		report, err := loop.Once(t.Context(), reconcile.Preview, func(string) {})
		if err != nil {
			t.Fatal(err)
		}
		st := report.Services[0]
		var held []string
		for _, h := range st.Held {
			held = append(held, h.Name)
		}
		var ready []string
		for _, srv := range st.Service.Ready() {
			ready = append(ready, srv.Name)
		}
		for _, name := range held { // why does not need a loop that runs
			if w, err := loop.Why("web", name); err != nil || !w.In || !strings.Contains(w.Rule, "its removal is held: ") {
				t.Errorf("%s: why %s: %+v", s.what, name, w)
			}
		}
		if got := strings.Join(ready, " "); got != s.want || strings.Join(held, " ") != s.held {
			t.Errorf("%s: got %q, held %v; want %q, %q", s.what, got, held, s.want, s.held)
		}
	}
}
