package webapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// maxRolloutRequest has room for the largest value in base64, and for many names of members.
const maxRolloutRequest = 1 << 20

func (s *session) listRollouts(r *http.Request) (any, error) {
	return s.backend.RolloutList(r.Context(), api.RolloutListRequest{Key: r.FormValue("key")})
}

func (s *session) rolloutStatus(r *http.Request) (any, error) {
	req := api.RolloutStatusRequest{
		Key: r.FormValue("key"), ID: r.FormValue("id"), After: r.FormValue("after"), Values: r.URL.Query().Has("values"),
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

func (s *session) startRollout(r *http.Request) (any, error) {
	var req api.RolloutStartRequest
	body := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxRolloutRequest))
	body.DisallowUnknownFields() // a misspelled option must not become its default
	if err := body.Decode(&req); err != nil {
		return nil, fmt.Errorf("invalid request: %w", err)
	}
	return s.backend.RolloutStart(r.Context(), req)
}

func controlRollout(action string) func(*session, *http.Request) (any, error) {
	return func(s *session, r *http.Request) (any, error) {
		return s.backend.RolloutControl(r.Context(), api.RolloutControlRequest{Key: r.FormValue("key"), ID: r.FormValue("id"), Action: action})
	}
}
