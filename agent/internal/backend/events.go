package backend

import (
	"context"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event"
)

// FireEvent sends a user event to an audience, and returns it as the members of that get it.
func (s Session) FireEvent(ctx context.Context, name string, payload []byte, audience event.Audience) (*event.User, error) {
	if err := access.Allow(s.caller, access.Change, access.Events, name); err != nil {
		return nil, err
	}
	name, payload, err := audience.Wrap(name, payload)
	if err != nil {
		return nil, err
	}
	sent, err := s.b.cfg.Cluster.UserEvent(ctx, name, payload, false)
	if err != nil {
		return nil, err
	}
	return sent.Unwrapped(), nil
}

// UserEvents returns the latest user events of this agent, the oldest first. Do not modify the list.
func (s Session) UserEvents() ([]*event.User, error) {
	if err := access.Allow(s.caller, access.See, access.Events, ""); err != nil {
		return nil, err
	}
	return s.b.cfg.Events.Users(), nil
}
