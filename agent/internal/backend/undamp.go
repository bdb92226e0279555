package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// undamp ends the damping of a flapping member and of its services. Each agent keeps its own penalty
// for the member, so the request goes to all live gossip agents. It also goes to held agents, which
// are marked as failed, but may still work.
func (b *Backend) undamp(ctx context.Context, req api.UndampRequest) (api.UndampResponse, error) {
	snap := b.cfg.View.Load()
	resp := api.UndampResponse{Node: cmp.Or(req.Node, snap.Local), Errors: map[string]string{}}
	if !snap.Confidence.Synced {
		return resp, errors.New(snap.Confidence.Distrust())
	}
	if _, ok := snap.Member(resp.Node); !ok {
		return resp, fmt.Errorf("there is no member %q", resp.Node)
	}

	var members []*view.Member
	for _, m := range snap.Members {
		if !m.RunsGossip() {
			continue
		}
		if m.Status == view.StatusAlive || snap.Marks.Of(m.Name).Held {
			members = append(members, m)
		}
	}
	errs := make([]error, len(members))
	failed := peer.AskAll(ctx, members, peer.Survey{}, func(ctx context.Context, i int, m *view.Member) bool {
		_, errs[i] = b.cfg.Cluster.Call(ctx, m.Name, peer.KindUndamp, []byte(resp.Node), peer.Options{})
		return errs[i] == nil
	})

	resp.Cleared = len(members) - len(failed)
	for _, i := range failed {
		resp.Errors[members[i].Name] = errs[i].Error()
	}
	return resp, nil
}

// answerUndamp forgets the past failures of a member. If the member is this agent, it forgets those
// of its own services.
func (b *Backend) answerUndamp(_ string, name []byte, _ int) ([]byte, error) {
	if string(name) != b.cfg.Self {
		b.cfg.Cluster.Undamp(string(name))
	} else {
		b.cfg.Registry.Undamp()
	}
	return nil, nil
}
