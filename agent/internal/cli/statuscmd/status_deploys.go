package statuscmd

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/deploy/findings"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// This file reads and reports the parts of 'gossip status' that are about deploys.

type deployedValue struct {
	Key       string    `json:"key"`
	Value     string    `json:"value"` // see rollout.ReleaseName
	Size      *int      `json:"size"`  // nil if the key has no value
	Version   uint64    `json:"version,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	Protected bool      `json:"protected,omitempty"`
	// Promoted is the rollout of this version; nil after a plain write. Later is the latest rollout, if
	// that is another one.
	Promoted *api.Rollout `json:"rollout,omitempty"`
	Later    *api.Rollout `json:"later_rollout,omitempty"`
	// ReturnFailed has the members on which the rollback of Later has failed.
	ReturnFailed []string `json:"return_failed,omitempty"`
	// Differs has the hosts that are seen not to run their release.
	Differs []string `json:"differs,omitempty"`
	NoHosts bool     `json:"no_hosts,omitempty"`
}

type runningRollout struct {
	api.Rollout
	Candidate string `json:"candidate"` // see rollout.ReleaseName
}

// readUncounted returns the services whose load balancers count no requests. It waits at most
// StoresWait, which 'gossip status' also allows for comparing the stores, so it adds no delay. A
// service without an answer by then is also returned: its requests are not known to be counted.
func readUncounted(ctx context.Context, cfg *statusConfig, services []api.DeployStatus) []string {
	ctx, cancel := context.WithTimeout(ctx, problems.StoresWait)
	defer cancel()

	var balanced []string
	for _, s := range services {
		if s.Balanced {
			balanced = append(balanced, s.Service)
		}
	}
	if len(balanced) == 0 {
		return nil
	}

	// The agent asks the load balancers for one request of a connection after the other, so the
	// services are spread over several connections.
	const connections = 8
	groups := slices.Collect(slices.Chunk(balanced, (len(balanced)+connections-1)/connections))
	if cfg.shared != nil {
		groups = [][]string{balanced}
	}

	uncounted := make([][]string, len(groups))
	var asking sync.WaitGroup
	for n, names := range groups {
		asking.Go(func() { uncounted[n] = askUncounted(ctx, cfg, names) })
	}
	asking.Wait()
	return slices.Concat(uncounted...)
}

// askUncounted is readUncounted for one connection.
func askUncounted(ctx context.Context, cfg *statusConfig, names []string) (uncounted []string) {
	counted := ask(ctx, cfg, func(cl *client.Client) ([]bool, error) {
		return pipeline.Map(names, func(name string) (bool, error) {
			resp, err := cl.Requests(ctx, api.RequestsRequest{Service: name})
			noneCounted := resp.Uncounted != "" && len(resp.Instances) == 0
			return err == nil && !noneCounted, nil
		})
	})
	for n, name := range names {
		if counted.err != nil || !counted.value[n] {
			uncounted = append(uncounted, name)
		}
	}
	return uncounted
}

// readRollouts lists all rollouts, newest first. Those that have not ended get their members and
// values. If the latest rollout of a key was rolled back, it gets its members.
func readRollouts(ctx context.Context, cl *client.Client) ([]api.Rollout, error) {
	list, err := cl.RolloutOverview(ctx)
	if err != nil {
		return nil, err
	}

	latest := map[string]string{} // the ID for each key
	for _, r := range slices.Backward(list) {
		latest[r.Key] = r.ID
	}
	return pipeline.Map(list, func(r api.Rollout) (api.Rollout, error) {
		latestRolledBack := r.State == api.RolloutRolledBack && latest[r.Key] == r.ID
		if r.State.Ended() && !latestRolledBack {
			return r, nil
		}
		return cl.RolloutStatus(ctx, api.RolloutStatusRequest{Key: r.Key, ID: r.ID, Values: !r.State.Ended()})
	})
}

// readDeployed returns the stable values of the keys that are protected or have rollouts, sorted. A
// caller that may read only releases gets the other entries without their values.
func readDeployed(
	ctx context.Context, cfg *statusConfig, agent agentstatus.Status, rollouts answer[[]api.Rollout],
) answer[[]api.Entry] {
	if rollouts.err != nil {
		return answer[[]api.Entry]{err: rollouts.err}
	}

	protected := ask(ctx, cfg, func(cl *client.Client) ([]string, error) {
		return cl.KVProtected(ctx, api.KVProtectedRequest{})
	})
	if protected.err != nil {
		return answer[[]api.Entry]{err: protected.err}
	}
	keys := protected.value
	for _, r := range rollouts.value {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)

	onlyReleases := agent.DiscoverOnly
	return ask(ctx, cfg, func(cl *client.Client) ([]api.Entry, error) {
		return pipeline.Map(slices.Compact(keys), func(key string) (api.Entry, error) {
			e, ok, err := readEntry(ctx, cl, key, !onlyReleases || phrase.Service(key) != "")
			e.Key = key
			e.Deleted = !ok
			return e, err
		})
	})
}

// readEntry returns the entry of a key, with its stable value or without any.
func readEntry(ctx context.Context, cl *client.Client, key string, withValue bool) (_ api.Entry, ok bool, _ error) {
	if withValue {
		return cl.KVGetStable(ctx, key)
	}
	below, err := cl.KVList(ctx, key, withValue)
	if err != nil || len(below) == 0 || below[0].Key != key { // the list is sorted
		return api.Entry{}, false, err
	}
	return below[0], true, nil
}

func (r *statusReport) addRollouts(f statusFacts) {
	if !r.checkRead(partRollouts, f.rollouts.err) {
		return
	}
	r.noteScope(partRollouts, f, "keys")

	r.Rollouts = []runningRollout{}
	for _, listed := range f.rollouts.value {
		if listed.State.Ended() {
			continue
		}
		running := runningRollout{Rollout: listed}
		if listed.Values != nil {
			running.Candidate = rollout.ReleaseName(listed.Values.Candidate)
			running.Values = nil
		}
		r.Rollouts = append(r.Rollouts, running)
	}
}

// addDeployed lists the keys that are protected or have rollouts, with the latest change first. For
// the release of a service, it also lists the hosts that do not run that release.
func (r *statusReport) addDeployed(f statusFacts) {
	if !r.checkRead(partDeployed, f.deployed.err) {
		return
	}
	r.checkRead(partDeployed, f.deploys.err)
	r.noteScope(partDeployed, f, "keys")

	r.Deployed = []deployedValue{}
	for _, e := range f.deployed.value {
		d := f.describeDeployed(e)

		// Show a key without a value only if a rollout has tried to give it one. Hide the key of a
		// retired service, whose release was deleted after its last deploy.
		if !e.Deleted || (d.Later != nil && !findings.Retired(f.rollouts.value, e.Key)) {
			r.Deployed = append(r.Deployed, d)
		}
	}

	slices.SortStableFunc(r.Deployed, func(a, b deployedValue) int { return b.Time.Compare(a.Time) })
}

// describeDeployed combines an entry with the facts about its rollouts, and about the service whose
// release it is.
func (f *statusFacts) describeDeployed(e api.Entry) deployedValue {
	d := deployedValue{
		Key:       e.Key,
		Value:     rollout.ReleaseName(e.Value),
		Version:   e.Version,
		Time:      e.Time,
		Protected: e.Protected,
	}
	if !e.Deleted {
		d.Size = new(e.Size)
	}

	// Promoted is the rollout that has brought the present value. Later is the newest rollout
	// that has tried to replace it.
	d.Promoted, d.Later = rollout.Origin(f.rollouts.value, e.Key, e.Version)
	if d.Later != nil && d.Later.State == api.RolloutRolledBack {
		// d.Later is a copy without members. Only the original shows where the rollback has failed.
		later := slices.IndexFunc(f.rollouts.value, func(r api.Rollout) bool { return r.ID == d.Later.ID })
		d.ReturnFailed = rollout.ReturnFailed(f.rollouts.value[later])
	}

	for _, s := range f.deploys.value {
		if api.DeployKey(s.Service) == e.Key {
			d.Differs = findings.Differing(s)
			d.NoHosts = findings.WithoutHosts(s)
		}
	}
	return d
}
