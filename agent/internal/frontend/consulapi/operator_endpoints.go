package consulapi

import (
	"context"
	"net/http"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

var operatorEndpoints = map[string]endpoint{
	"PUT agent/reload":       (*Server).reload,
	"PUT agent/leave":        (*Server).leave,
	"PUT agent/join/":        (*Server).join,
	"PUT agent/force-leave/": (*Server).forceLeave,
}

// operations is the part of Backend that controls the agent.
type operations interface {
	Stats() (api.Stats, error)
	Reload(context.Context, api.ReloadRequest) (api.ReloadResponse, error)
	Leave(context.Context) error
	Join(context.Context, api.JoinRequest) (api.JoinResponse, error)
	ForceLeave(ctx context.Context, node string, prune bool) error
}

func (s *Server) reload(q *query) (answer, error) {
	_, err := q.backend.Reload(q.Context(), api.ReloadRequest{})
	return answer{}, err
}

// leave stops the agent after the answer, also if the other members could not be told.
func (s *Server) leave(q *query) (answer, error) {
	err := q.backend.Leave(context.WithoutCancel(q.Context()))
	if !access.Denied(err) && s.cfg.Left != nil {
		context.AfterFunc(q.Context(), s.cfg.Left)
	}
	return answer{}, err
}

func (s *Server) join(q *query) (answer, error) {
	if q.arg == "" {
		return answer{}, badRequest("Missing address")
	}
	_, err := q.backend.Join(q.Context(), api.JoinRequest{Existing: []string{q.arg}})
	return answer{}, err
}

func (s *Server) forceLeave(q *query) (answer, error) {
	prune, err := q.boolParam("prune")
	if err != nil {
		return answer{}, err
	}
	if _, known := q.view.Load().Member(q.arg); !known {
		return answer{}, &statusError{http.StatusInternalServerError, "No node found with that name"}
	}
	return answer{}, q.backend.ForceLeave(q.Context(), q.arg, prune)
}
