package clustertest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// Want checks that hosts are ready, and have exactly these entries.
func (f Fleet) Want(entries string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		if got := f.Entries(inmemory.Name(i)); got != entries || f.Nth(i).Ready() != nil {
			f.T.Errorf("host %d has %q, want %q; ready: %v", i, got, entries, f.Nth(i).Ready())
		}
	}
}

// WantOneCluster checks that hosts are one cluster with these entries, and that none has set any
// aside.
func (f Fleet) WantOneCluster(entries string, hosts ...int) {
	f.T.Helper()
	f.Want(entries, hosts...)
	f.WantAlive(len(hosts), hosts...)
	for _, i := range hosts {
		if files := f.Aside(i); len(files) > 0 {
			f.T.Errorf("host %d has set entries aside", i)
		}
	}
}

// WantAlive checks that hosts list n live members.
func (f Fleet) WantAlive(n int, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		if got := f.Nth(i).View().Load().Count(view.StatusAlive); got != n {
			f.T.Errorf("host %d sees %d live members, want %d", i, got, n)
		}
	}
}

// WantConflict checks that hosts have kept their entries, answer about members, and refuse entries
// with the remedy.
func (f Fleet) WantConflict(entries string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		a := f.Nth(i)
		ctx := f.T.Context()
		_, read := a.Session().KVList(ctx, api.KVListRequest{Key: "db", Stale: true})
		_, write := a.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "x"}}})
		_, watch := a.Session().KVWatch(ctx, api.KVWatchRequest{})
		_, history := a.Session().KVHistory(ctx, api.KVHistoryRequest{Key: "db"})
		_, status := a.Session().KVStatus(ctx, api.KVStatusRequest{})
		_, freeze := a.Session().KVFreeze(ctx, api.KVFreezeRequest{Frozen: true})
		_, rollout := a.Client().RolloutStart(ctx, api.RolloutStartRequest{Key: "db", Options: api.RolloutOptions{Members: []string{inmemory.Name(i)}}})
		_, rules := a.Client().FailoverList(ctx)
		for n, err := range []error{a.Ready(), read, write, watch, history, status, freeze, rollout, rules} {
			if text := fmt.Sprint(err); !strings.Contains(text, "conflict") || !strings.Contains(text, ready.StoreRemedy) {
				f.T.Errorf("host %d, request %d: got %v", i, n, err)
			}
		}
		if got, distrust := f.Entries(inmemory.Name(i)), a.View().Load().Confidence.Distrust(); got != entries || distrust != "" {
			f.T.Errorf("host %d has %q, want %q; its view: %s", i, got, entries, distrust)
		}
	}
}

// WantUnfounded checks that hosts deny no key, accept no write, and name the remedy.
func (f Fleet) WantUnfounded(hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		a := f.Nth(i)
		ctx := f.T.Context()
		_, read := a.Session().KVList(ctx, api.KVListRequest{Key: "absent"})
		_, write := a.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "x"}}, Force: true})
		_, freeze := a.Session().KVFreeze(ctx, api.KVFreezeRequest{Frozen: true})
		ready := fmt.Sprint(a.Ready())
		if read == nil || freeze == nil || !strings.Contains(ready, "founding") || !strings.Contains(fmt.Sprint(write), "gossip cluster found") {
			f.T.Errorf("host %d: read: %v; write: %v; freeze: %v; ready: %s", i, read, write, freeze, ready)
		}
	}
}

// WantFault checks that doctor finds a fault with a text, or with "" none about entries and seeds.
func (f Fleet) WantFault(text string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		report, err := f.Nth(i).Session().Doctor(f.T.Context(), api.DoctorRequest{})
		f.Must(err)
		findings := report.Local
		for _, m := range report.Members {
			findings = append(findings, m.Findings...)
		}
		findings = slices.DeleteFunc(findings, func(one api.Finding) bool {
			return one.Level != api.LevelFault || one.Check != "entries" && one.Check != "seeds"
		})
		if got := fmt.Sprint(findings); (text == "") != (len(findings) == 0) || !strings.Contains(got, text) {
			f.T.Errorf("doctor on host %d: got %s, want %q", i, got, text)
		}
	}
}
