package deploy

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/deploy/findings"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
)

// Release describes a value.
type Release struct {
	Name string `json:"name,omitempty"` // see rollout.ReleaseName
	Size int    `json:"size"`
}

func release(value []byte) *Release { return &Release{rollout.ReleaseName(value), len(value)} }

// Deploys are the rollouts, and what their keys have now.
type Deploys struct {
	Rollouts []Deploy   `json:"rollouts"` // newest first
	Deployed []Deployed `json:"deployed"` // sorted by key
}

// Deploy is a rollout without its members.
type Deploy struct {
	api.Rollout
	// From and To are nil if the values are not kept, or hidden. From is also nil for a new key.
	From *Release `json:"from,omitempty"`
	To   *Release `json:"to,omitempty"`
	// CanUndo and CanRepeat mean that the state of the key allows this, and that it would change the value.
	CanUndo   bool `json:"can_undo,omitempty"`
	CanRepeat bool `json:"can_repeat,omitempty"`
	// ReturnFailed has the members on which the rollback has failed.
	ReturnFailed []string `json:"return_failed,omitempty"`
}

// Deployed is the stable value of a key that has rollouts.
type Deployed struct {
	Key     string    `json:"key"`
	Release *Release  `json:"release,omitempty"` // nil without a value
	Version uint64    `json:"version"`           // 0 without a value
	Time    time.Time `json:"time,omitzero"`
	// Promoted and Later are the IDs of the results of rollout.Origin.
	Promoted string `json:"rollout,omitempty"`
	Later    string `json:"later_rollout,omitempty"`
}

// FollowDeploys passes all deploys to report, or why this agent cannot list them: at once, and
// whenever they may have changed. It returns when ctx ends, or when report returns false.
func (s Session) FollowDeploys(ctx context.Context, report func(Deploys, error) bool) error {
	if err := s.permit.AllowReadPrefix(""); err != nil {
		return err
	}
	for {
		records, members := s.rollouts.Changes()
		if !report(s.deploys()) {
			return nil
		}
		select {
		case <-records:
		case <-members:
		case <-ctx.Done():
			return nil
		}
	}
}

// deploys returns the rollouts that the caller may see, and the stable value of each of their keys.
// The stable value is the value that a key has outside of a rollout.
func (s Session) deploys() (Deploys, error) {
	list, err := s.visibleRollouts("")
	if err != nil {
		return Deploys{}, err
	}

	all := Deploys{Rollouts: []Deploy{}, Deployed: []Deployed{}}
	failures := s.rollouts.FailedReturns()
	for i, r := range list {
		deployed, stable := s.describeStable(r.Key, list)

		// A key can have several rollouts, but appears only once in Deployed.
		firstOfKey := slices.IndexFunc(list, func(other api.Rollout) bool { return other.Key == r.Key }) == i
		if firstOfKey && deployed.worthListing(list) {
			all.Deployed = append(all.Deployed, deployed)
		}

		deploy := s.describeDeploy(r, list, deployed, stable)
		deploy.ReturnFailed = failures[r.ID]
		all.Rollouts = append(all.Rollouts, deploy)
	}

	slices.SortFunc(all.Deployed, func(a, b Deployed) int { return strings.Compare(a.Key, b.Key) })
	return all, nil
}

// describeStable returns the stable value of a key with its description. That names two of the
// rollouts in list: the one that has set the value, and the newest that has tried to replace it.
func (s Session) describeStable(key string, list []api.Rollout) (deployed Deployed, value []byte) {
	deployed.Key = key
	if e := s.store.Stable().Get(key); e != nil && !e.Deleted {
		value = e.Value
		deployed.Release = &Release{Size: len(e.Value)}
		if s.permit.Sees(access.Values, key) {
			deployed.Release = release(e.Value)
		}
		deployed.Version = uint64(e.Version)
		deployed.Time = e.Version.Time()
	}

	promoted, later := rollout.Origin(list, key, deployed.Version)
	if promoted != nil {
		deployed.Promoted = promoted.ID
	}
	if later != nil {
		deployed.Later = later.ID
	}
	return deployed, value
}

// worthListing reports whether the key belongs in Deploys.Deployed. A key without a value does so
// only if a rollout has tried to give it one, and its service was not retired.
func (d Deployed) worthListing(rollouts []api.Rollout) bool {
	if d.Release != nil {
		return true
	}
	return d.Later != "" && !findings.Retired(rollouts, d.Key)
}

// describeDeploy returns the rollout r with its old and new release, and whether it can be repeated
// or undone. list has all visible rollouts. stable is the present stable value of the rollout's
// key, and deployed describes that value.
func (s Session) describeDeploy(r api.Rollout, list []api.Rollout, deployed Deployed, stable []byte) Deploy {
	deploy := Deploy{Rollout: r}
	values := s.rollouts.Values(r.ID)
	if values == nil || !s.seesValues(r) {
		return deploy
	}

	deploy.To = release(values.Candidate)
	if r.StableVersion != 0 { // the key had a value before the rollout
		deploy.From = release(values.Stable)
	}
	if hasActiveRollout(list, r.Key) {
		return deploy
	}

	// A rollout can be repeated unless the key already has its value.
	deploy.CanRepeat = deployed.Release == nil || !bytes.Equal(values.Candidate, stable)

	// Only the rollout that has set the stable value can be undone. Undoing changes nothing: it
	// builds the request for an undo, or returns why there can be none.
	if deployed.Promoted == r.ID {
		_, err := s.rollouts.Undoing(api.RolloutUndoRequest{Key: r.Key, ID: r.ID})
		deploy.CanUndo = err == nil
	}
	return deploy
}

func hasActiveRollout(list []api.Rollout, key string) bool {
	return slices.ContainsFunc(list, func(r api.Rollout) bool { return r.Key == key && !r.State.Ended() })
}

// Releases has the value of a key on each live member.
type Releases struct {
	Members []MemberRelease `json:"members"` // sorted by name
}

// The values of MemberRelease.Role.
const (
	roleStable    = "stable"
	roleCandidate = "candidate"
	roleOther     = "other"   // not the version of this agent
	roleNone      = "none"    // the member has no value
	roleUnknown   = "unknown" // the member does not answer, or has no entries
)

// MemberRelease is the value that the readers and handlers of a member see.
type MemberRelease struct {
	Name    string   `json:"name"`
	Role    string   `json:"role"`
	Release *Release `json:"release,omitempty"` // nil if the value is unknown, or hidden
	// Handlers is "running" or "failed" if the member may not run the release yet.
	Handlers kvhandler.State `json:"handlers,omitempty"`
	// Instances are the IDs of the member's instances that the rollouts of the key select.
	Instances []string `json:"instances,omitempty"`
}

// Releases asks all live members which value of a key they have.
func (s Session) Releases(ctx context.Context, key string) (Releases, error) {
	if err := s.permit.AllowReadKey(key); err != nil {
		return Releases{}, err
	}
	if key == "" {
		return Releases{}, errors.New("name a key: ?key=KEY")
	}

	status, err := s.KVStatus(ctx, api.KVStatusRequest{Key: key, Once: true})
	if err != nil {
		return Releases{}, err
	}
	var history api.KVHistoryResponse
	if s.permit.Sees(access.Values, key) {
		if history, err = s.KVHistory(ctx, api.KVHistoryRequest{Key: key}); err != nil {
			return Releases{}, err
		}
	}
	list, err := s.visibleRollouts(key)
	if err != nil {
		return Releases{}, err
	}
	return s.describeReleases(status, history, list), nil
}

// describeReleases says which release of a key each member has. status has the answers of the
// members, history the versions of the key, and list its rollouts.
func (s Session) describeReleases(status api.KVStatusResponse, history api.KVHistoryResponse, list []api.Rollout) Releases {
	// Members report only the version of their value. The history has the release of each version.
	known := map[uint64]*Release{}
	for _, e := range history.Entries {
		if !e.Deleted {
			known[e.Version] = release(e.Value)
		}
	}

	// During a rollout, some members already have the new value, which is called the candidate.
	var candidate *Release
	phases := map[string]api.RolloutPhase{}
	if r := status.Rollout; r != nil {
		if values := s.rollouts.Values(r.ID); values != nil && s.seesValues(*r) {
			candidate = release(values.Candidate)
		}
		for _, m := range r.Members {
			phases[m.Name] = m.Phase
		}
	}

	// Give each member a role. Its Status is a comparison with the stable value on this agent, so
	// KVSame can also mean that neither has a value.
	resp := Releases{Members: []MemberRelease{}}
	snap := s.permit.View().Load()
	noStableValue := status.Entry == nil || status.Entry.Deleted
	for _, m := range status.Members {
		has := MemberRelease{Name: m.Name, Release: known[m.Version], Handlers: unfinished(m.Handlers)}
		switch {
		case m.Status == api.KVSilent || m.Status == api.KVUnknown:
			has = MemberRelease{Name: m.Name, Role: roleUnknown}
		case m.Candidate:
			has = MemberRelease{
				Name:     m.Name,
				Role:     roleCandidate,
				Release:  candidate,
				Handlers: candidateHandlers[phases[m.Name]],
			}
		case m.Status == api.KVMissing, m.Status == api.KVSame && noStableValue:
			has.Role = roleNone
		case m.Status == api.KVSame:
			has.Role = roleStable
		default:
			has.Role = roleOther
		}

		if member, found := snap.Member(m.Name); found {
			has.Instances = rollout.Instances(list, member)
		}
		resp.Members = append(resp.Members, has)
	}
	return resp
}

// candidateHandlers replaces the results of handlers, which members report only for the stable value.
var candidateHandlers = map[api.RolloutPhase]kvhandler.State{
	api.PhaseApplying:  kvhandler.Running,
	api.PhaseVerifying: kvhandler.Running,
	api.PhaseFailed:    kvhandler.Failed,
}

// unfinished returns the worst state of handlers that have not succeeded, or "".
func unfinished(handlers []api.KVHandler) (state kvhandler.State) {
	for _, h := range handlers {
		switch kvhandler.State(h.State) {
		case kvhandler.Failed:
			return kvhandler.Failed
		case kvhandler.Waiting, kvhandler.Running:
			state = kvhandler.Running
		}
	}
	return state
}
