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
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// Attention has the fields of the same names in the JSON of 'gossip status'.
type Attention struct {
	Level     api.Level          `json:"level"`
	Attention []problems.Problem `json:"attention"`
}

// Attention returns the problems that 'gossip status' shows to the caller. It does not try what the
// caller may not read, because each refusal is logged.
func (s Session) Attention(ctx context.Context) (Attention, error) {
	stats, err := s.Stats()
	if err != nil {
		return Attention{}, err
	}
	facts := problems.Facts{Status: agentstatus.Parse(stats)}

	// Collect the slow facts in parallel. An error leaves a gap, but does not end the report.
	var errOwn, errStores, errSites, errDeploys, errFailover error
	var readDeploys func() (problems.Deploys, error)
	var asking sync.WaitGroup
	if s.sees(access.Diagnoses, "") {
		asking.Go(func() {
			var resp api.DoctorResponse
			resp, errOwn = s.Doctor(ctx, api.DoctorRequest{Node: s.b.cfg.Self})
			facts.Own = resp.Local
		})
	}
	asking.Go(func() { readDeploys = s.b.cfg.Deploys.Examine(ctx, s) })
	if s.sees(access.Entries, "") {
		facts.Stores, errStores = s.storeFacts(ctx)
	}
	asking.Wait()

	// The other facts are read last, because they take little time.
	snap := s.view().Load()
	facts.Nodes.Confidence = &snap.Confidence.Confidence
	for _, m := range snap.Nodes() {
		facts.Nodes.Members = append(facts.Nodes.Members, view.ToAPI(m, snap.Marks.Of(m.Name)))
	}
	problems.AddOutputs(facts.Nodes.Members, "", func(m api.Member) []service.Instance {
		return s.withOutputs(ctx, m.Name, m.Registered)
	})
	facts.Deploys, errDeploys = readDeploys()
	errSites = s.b.cfg.Entries.Synced()
	if errSites == nil {
		facts.Sites = s.describeSites()
	}
	errFailover = s.b.cfg.Entries.Ready()
	if errFailover == nil {
		state := s.b.cfg.Sites.Load()
		facts.Failover = api.FailoverListResponse{Active: s.visibleFailovers(state), Checks: s.checkRules(state)}
	}

	// A part that is hidden from the caller, or could not be read, never counts as healthy.
	allRead := cmp.Or(errOwn, errStores, errSites, errDeploys, errFailover) == nil
	complete := s.caller.Scope == nil && len(facts.Stores.Silent()) == 0 && allRead
	found := problems.Find(facts)
	return Attention{problems.Level(found, complete), found}, nil
}

// storeFacts compares the stores of the members. In the result, Busy means that entries have changed
// during the comparison.
func (s Session) storeFacts(ctx context.Context) (problems.Stores, error) {
	changesBefore := s.b.cfg.Entries.Changes()
	resp, err := s.KVStatus(ctx, api.KVStatusRequest{Wait: problems.StoresWait})
	if err != nil {
		return problems.Stores{}, err
	}
	return problems.Stores{
		KVStatusResponse: resp,
		Busy:             s.b.cfg.Entries.Changes() != changesBefore,
		Plain:            s.b.plainKeys(slices.Values(resp.Members)),
	}, nil
}
