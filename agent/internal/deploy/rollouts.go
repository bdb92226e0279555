package deploy

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
)

// ErrUnknownRollout means that no rollout has a key or an ID.
var ErrUnknownRollout = rollout.ErrUnknown

// ErrRolloutChanged means that a rollout or its key is no longer as a request expects.
var ErrRolloutChanged = rollout.ErrChanged

var userName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\w.@-]{1,64}$`) })

// RolloutStart starts a rollout. It writes a key, and drains a service or all of them.
func (s Session) RolloutStart(ctx context.Context, req api.RolloutStartRequest) (api.Rollout, error) {
	return s.startRollout(ctx, rollout.Request{RolloutStartRequest: req})
}

func (s Session) allowRollout(key string, o api.RolloutOptions) error {
	if err := s.permit.Allow(access.Change, access.Entries, key); err != nil {
		return err
	}
	if o.Deploy && key == api.DeployKey(o.Service) {
		return s.allowDeploy(access.Change, o.Service)
	}
	return s.permit.Allow(access.Change, access.Services, o.Service)
}

// startRollout checks the caller, and starts a rollout in its name.
func (s Session) startRollout(ctx context.Context, req rollout.Request) (api.Rollout, error) {
	if err := s.allowRollout(req.Key, req.Options); err != nil {
		return api.Rollout{}, err
	}

	if s.permit.Caller().Name != access.Anonymous {
		req.Caller = s.permit.Caller().Name
	}
	// Only root is believed about the user of sudo. Other callers could name any user.
	if req.Caller == "user:root" && req.SudoUser != "root" && userName().MatchString(req.SudoUser) {
		req.Caller += " (" + req.SudoUser + ")"
	}

	req.Viewer = s.rolloutViewer()
	r, err := s.rollouts.Begin(ctx, req)
	if req.DryRun || r.Existing { // nothing has changed
		return s.visibleRollout(r), err
	}
	return r, s.permit.LogChange("rollout-start", err, req.Key)
}

// RolloutUndo rolls the previous value of a key out.
func (s Session) RolloutUndo(ctx context.Context, req api.RolloutUndoRequest) (api.Rollout, error) {
	if err := s.permit.Allow(access.Change, access.Entries, req.Key); err != nil {
		return api.Rollout{}, err
	}
	undo, err := s.rollouts.Undoing(req)
	if err != nil {
		return api.Rollout{}, err
	}
	undo.SudoUser = req.SudoUser
	return s.startRollout(ctx, undo)
}

// RolloutRepeat rolls out the candidate of a past rollout again. Unless version is nil, the key
// must still have that version.
func (s Session) RolloutRepeat(ctx context.Context, key, id string, version *uint64) (api.Rollout, error) {
	if err := s.permit.Allow(access.Change, access.Entries, key); err != nil {
		return api.Rollout{}, err
	}
	past, err := s.RolloutStatus(ctx, api.RolloutStatusRequest{Key: key, ID: id})
	if err != nil {
		return api.Rollout{}, err
	}
	if !s.seesValues(past) {
		errDenied := s.permit.Allow(access.See, access.Deleted, past.Key)
		return api.Rollout{}, fmt.Errorf("cannot repeat rollout %s: %w", past.ID, errDenied)
	}

	req, err := s.rollouts.Repeating(past.Key, past.ID, version)
	if err != nil {
		return api.Rollout{}, err
	}
	return s.startRollout(ctx, req)
}

// RolloutStatus returns a rollout.
func (s Session) RolloutStatus(ctx context.Context, req api.RolloutStatusRequest) (api.Rollout, error) {
	anyKey := req.Key == ""
	if err := s.permit.AllowRead(req.Key, anyKey); err != nil {
		return api.Rollout{}, err
	}
	r, err := s.rollouts.Status(ctx, req, s.rolloutViewer())
	if err == nil {
		err = s.permit.AllowReadKey(r.Key) // the request may have only an ID
	}
	if err != nil {
		return api.Rollout{}, err
	}
	return s.visibleRollout(r), nil
}

// RolloutList returns running and past rollouts.
func (s Session) RolloutList(ctx context.Context, req api.RolloutListRequest) (api.RolloutListResponse, error) {
	anyKey := req.Key == ""
	if err := s.permit.AllowRead(req.Key, anyKey); err != nil {
		return api.RolloutListResponse{}, err
	}

	var unhandled map[string][]string
	if req.Unhandled {
		unhandled = s.askForUnhandled(ctx)
	}
	list, err := s.visibleRollouts(req.Key)
	addUnhandled(list, unhandled)
	return api.RolloutListResponse{Rollouts: list}, err
}

// askForUnhandled returns api.Rollout.Unhandled by ID, as far as the caller may see it.
func (s Session) askForUnhandled(ctx context.Context) map[string][]string {
	return s.rollouts.Unhandled(ctx, func(key, service string) bool {
		return s.permit.Sees(access.Entries, key) && s.permit.SeesService(service)
	})
}

func addUnhandled(list []api.Rollout, unhandled map[string][]string) {
	for i, r := range list {
		list[i].Unhandled = unhandled[r.ID]
	}
}

func (s Session) visibleRollouts(key string) ([]api.Rollout, error) {
	list, err := s.rollouts.List(key, s.rolloutViewer())
	list = slices.DeleteFunc(list, func(r api.Rollout) bool { return !s.permit.Sees(access.Entries, r.Key) })
	for i, r := range list {
		list[i] = s.visibleRollout(r)
	}
	return list, err
}

// seesValues reports whether the caller may read the values of a rollout, which may be deleted by now.
func (s Session) seesValues(r api.Rollout) bool {
	if !s.permit.Sees(access.Values, r.Key) {
		return false
	}
	return !r.State.Ended() || s.permit.SeesVersion(r.Key, cmp.Or(r.StableVersion, r.Version))
}

func (s Session) rolloutViewer() rollout.Viewer {
	return rollout.Viewer{
		Handlers: func(key string) bool { return s.permit.Sees(access.Handlers, key) },
		Key:      func(key string) bool { return s.permit.Sees(access.Entries, key) },
	}
}

// visibleRollout removes deleted values and the names of services, unless the caller may read them.
func (s Session) visibleRollout(r api.Rollout) api.Rollout {
	if r.Values != nil && !s.seesValues(r) {
		r.Values = nil
	}
	if r.Builds != "" && !s.seesValues(r) {
		r.Builds = ""
	}
	r.Services = slices.DeleteFunc(slices.Clone(r.Services), func(name string) bool { return !s.permit.SeesService(name) })
	return r
}

// RolloutControl carries out an action of an operator.
func (s Session) RolloutControl(ctx context.Context, req api.RolloutControlRequest) (api.Rollout, error) {
	if err := s.permit.Allow(access.Change, access.Entries, req.Key); err != nil {
		return api.Rollout{}, err
	}
	r, err := s.rollouts.Control(ctx, req, s.rolloutViewer())
	operation := "rollout-control"
	if rollout.IsAction(req.Action) {
		operation = "rollout-" + req.Action
	}
	r.Services = s.visibleRollout(r).Services
	return r, s.permit.LogChange(operation, err, cmp.Or(r.Key, req.Key))
}

// collectRollouts adds metrics that count the latest rollout of each key, and any other that has
// not ended. Keys are not used as labels, so that the set of series stays the same.
func (s Session) collectRollouts(p *monitoring.Page) {
	list, err := s.rollouts.Current()
	if err != nil {
		return
	}

	counts := map[api.RolloutState]int{}
	var lastRollback int64 // Unix time
	for _, r := range list {
		if !s.permit.Sees(access.Entries, r.Key) {
			continue
		}
		counts[r.State]++
		if r.State == api.RolloutRolledBack {
			lastRollback = max(lastRollback, r.Ended.Unix())
		}
	}

	states := []api.RolloutState{
		api.RolloutRunning, api.RolloutPaused, api.RolloutRollingBack,
		api.RolloutPromoted, api.RolloutRolledBack, api.RolloutSuperseded,
	}
	var samples []monitoring.Sample
	for _, state := range states {
		samples = append(samples, monitoring.Sample{
			Value:  float64(counts[state]),
			Labels: []string{"state", string(state)},
		})
	}
	p.Gauge("gossip_rollouts", "Keys by the state of their latest rollout.", samples...)
	p.Gauge("gossip_rollout_rolled_back_timestamp_seconds",
		"When the latest rollout of a key was last rolled back; 0 if none was.",
		monitoring.Value(float64(lastRollback)))
}
