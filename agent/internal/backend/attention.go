package backend

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/view"
)

// Attention has the fields of the same names in the JSON of 'gossip status'.
type Attention struct {
	Level     api.Level          `json:"level"`
	Attention []problems.Problem `json:"attention"`
}

// Attention returns the problems that 'gossip status' shows to the caller. It does not try what the
// caller may not read, because each refusal is logged.
func (s Session) Attention(ctx context.Context) (Attention, error) {
	var f problems.Facts
	var err error
	if f.Stats, err = s.Stats(); err != nil {
		return Attention{}, err
	}
	var errOwn, errStores, errSites, errRollouts, errDeploys, errFailover error
	var asking sync.WaitGroup
	if s.sees(access.Diagnoses, "") {
		asking.Go(func() {
			var resp api.DoctorResponse
			resp, errOwn = s.Doctor(ctx, api.DoctorRequest{Node: s.b.cfg.Self})
			f.Own = resp.Local
		})
	}
	asking.Go(func() {
		var resp api.DeployStatusResponse
		resp, errDeploys = s.DeployStatus(ctx, api.DeployStatusRequest{})
		f.Deploys = resp.Services
	})
	if s.sees(access.Entries, "") {
		before := s.b.cfg.Entries.Changes()
		resp, err := s.KVStatus(ctx, api.KVStatusRequest{Wait: problems.StoresWait})
		errStores = err
		if err == nil {
			f.Stores = problems.Stores{KVStatusResponse: resp, Busy: s.b.cfg.Entries.Changes() != before}
			f.Stores.Plain = s.b.plainKeys(slices.Values(resp.Members))
		}
	}
	asking.Wait() // the other facts are read last, because they take no time
	snap := s.view().Load()
	f.Nodes.Confidence = &snap.Confidence.Confidence
	for _, m := range snap.Nodes() {
		f.Nodes.Members = append(f.Nodes.Members, view.ToAPI(m, snap.Marks.Of(m.Name)))
	}
	f.Rollouts, errRollouts = s.visibleRollouts("")
	errSites = s.b.cfg.Entries.Synced()
	if errSites == nil {
		f.Sites = s.describeSites()
	}
	errFailover = s.b.cfg.Entries.Ready()
	if errFailover == nil {
		state := s.b.cfg.Sites.Load()
		f.Failover = api.FailoverListResponse{Active: s.visibleFailovers(state), Checks: s.checkRules(state)}
	}
	complete := s.caller.Scope == nil && len(f.Stores.Silent()) == 0 && cmp.Or(errOwn, errStores, errSites, errRollouts, errDeploys, errFailover) == nil
	found := problems.Find(f)
	return Attention{problems.Level(found, complete), found}, nil
}
