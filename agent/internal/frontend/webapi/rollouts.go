package webapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/entries/diff"
)

// DeployBackend is what a deploy.Session adds.
type DeployBackend interface {
	DeployStatus(context.Context, api.DeployStatusRequest) (api.DeployStatusResponse, error)
	RolloutStart(context.Context, api.RolloutStartRequest) (api.Rollout, error)
	RolloutUndo(context.Context, api.RolloutUndoRequest) (api.Rollout, error)
	RolloutStatus(context.Context, api.RolloutStatusRequest) (api.Rollout, error)
	RolloutList(context.Context, api.RolloutListRequest) (api.RolloutListResponse, error)
	RolloutControl(context.Context, api.RolloutControlRequest) (api.Rollout, error)
	RolloutRepeat(ctx context.Context, key, id string, version *uint64) (api.Rollout, error)
	FollowDeploys(context.Context, func(deploy.Deploys, error) bool) error
	Releases(ctx context.Context, key string) (deploy.Releases, error)
}

// withDeploys adds the endpoints of deploys to a table.
func withDeploys(table map[string]endpoint) map[string]endpoint {
	maps.Copy(table, map[string]endpoint{
		"deploys": {http.MethodGet, ofService(func(ctx context.Context, b Backend, name string) (any, error) {
			return b.DeployStatus(ctx, api.DeployStatusRequest{Service: name})
		})},

		"rollouts":        {http.MethodGet, (*session).listRollouts},
		"rollouts/status": {http.MethodGet, (*session).rolloutStatus},
		"rollouts/diff":   {http.MethodGet, (*session).rolloutDiff},
		"rollouts/start":  {http.MethodPost, (*session).startRollout},
		"rollouts/undo":   {http.MethodPost, (*session).undoRollout},
		"rollouts/pause":  {http.MethodPost, controlRollout(api.RolloutPause)},
		"rollouts/resume": {http.MethodPost, controlRollout(api.RolloutResume)},
		"rollouts/abort":  {http.MethodPost, controlRollout(api.RolloutAbort)},

		"rollouts/approve":    {http.MethodPost, controlRollout(api.RolloutApprove)},
		"rollouts/skip-watch": {http.MethodPost, controlRollout(api.RolloutSkipWatch)},
		"rollouts/repeat":     {http.MethodPost, (*session).repeatRollout},
		"releases":            {http.MethodGet, (*session).releases},
	})
	return table
}

// maxRolloutRequest has room for the largest value in base64, and for many names of members.
const maxRolloutRequest = 1 << 20

func (s *session) listRollouts(r *http.Request) (any, error) {
	return s.backend.RolloutList(r.Context(), api.RolloutListRequest{Key: r.FormValue("key")})
}

func (s *session) rolloutStatus(r *http.Request) (any, error) {
	req := api.RolloutStatusRequest{
		Key:    r.FormValue("key"),
		ID:     r.FormValue("id"),
		After:  r.FormValue("after"),
		Values: r.URL.Query().Has("values"),
	}
	if text := r.FormValue("wait"); text != "" {
		seconds, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("invalid wait %q: use a number of seconds", text)
		}
		req.Wait = time.Duration(seconds) * time.Second
	}
	return s.backend.RolloutStatus(r.Context(), req)
}

// rolloutDiff returns the change as a unified diff, or null if the values are no longer kept.
func (s *session) rolloutDiff(r *http.Request) (any, error) {
	found, err := s.backend.RolloutStatus(r.Context(), api.RolloutStatusRequest{
		Key:    r.FormValue("key"),
		ID:     r.FormValue("id"),
		Values: true,
	})
	var text *string
	if v := found.Values; v != nil {
		text = new(diff.Text("stable", v.Stable, "candidate", v.Candidate))
	}
	return map[string]*string{"diff": text}, err
}

// rolloutInterval is the least time between two lists, whose cost grows with the cluster.
const rolloutInterval = 200 * time.Millisecond

// rolloutList has all rollouts without their members, or why the agent cannot list them.
type rolloutList struct {
	deploy.Deploys
	Error string `json:"error,omitempty"`
}

func newRolloutList(deploys deploy.Deploys, err error) *rolloutList {
	if err != nil {
		return &rolloutList{deploy.Deploys{Rollouts: []deploy.Deploy{}, Deployed: []deploy.Deployed{}}, err.Error()}
	}
	return &rolloutList{Deploys: deploys}
}

// rollouts sends a "rollouts" message with the list of deploys, at once and after each change, but at
// most once per rolloutInterval.
func (s *session) rollouts(ctx context.Context, send func(message) bool) {
	var shown *rolloutList
	err := s.backend.FollowDeploys(ctx, func(deploys deploy.Deploys, err error) bool {
		if next := newRolloutList(deploys, err); !reflect.DeepEqual(next, shown) {
			shown = next
			if !send(message{kind: "rollouts", data: next}) {
				return false
			}
		}

		select {
		case <-time.After(rolloutInterval):
			return true
		case <-ctx.Done():
			return false
		}
	})
	if err != nil {
		send(message{kind: "rollouts", data: newRolloutList(deploy.Deploys{}, err)})
	}
}

func (s *session) releases(r *http.Request) (any, error) {
	return s.backend.Releases(r.Context(), r.FormValue("key"))
}

func (s *session) startRollout(r *http.Request) (any, error) {
	var req api.RolloutStartRequest
	body := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxRolloutRequest))
	body.DisallowUnknownFields() // a misspelled option must not become its default
	if err := body.Decode(&req); err != nil {
		return nil, fmt.Errorf("invalid request: %w", err)
	}
	return s.backend.RolloutStart(r.Context(), req)
}

func (s *session) undoRollout(r *http.Request) (any, error) {
	query := r.URL.Query()
	return s.backend.RolloutUndo(r.Context(), api.RolloutUndoRequest{
		Key:    r.FormValue("key"),
		ID:     r.FormValue("id"),
		Force:  query.Has("force"),
		DryRun: query.Has("dry_run"),
	})
}

// repeatRollout starts an earlier rollout again. With ?if, the key must have that version.
func (s *session) repeatRollout(r *http.Request) (any, error) {
	key := r.FormValue("key") // also fills r.Form
	version, err := requiredVersion(r.Form)
	if err != nil {
		return nil, err
	}
	return s.backend.RolloutRepeat(r.Context(), key, r.FormValue("id"), version)
}

func controlRollout(action string) func(*session, *http.Request) (any, error) {
	return func(s *session, r *http.Request) (any, error) {
		return s.backend.RolloutControl(r.Context(), api.RolloutControlRequest{
			Key:      r.FormValue("key"),
			ID:       r.FormValue("id"),
			Action:   action,
			Revision: r.FormValue("revision"),
		})
	}
}
