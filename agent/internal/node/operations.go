package node

import (
	"context"
	"errors"
	"net"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/frontend"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/view"
)

// Session returns the operations of the backend, for a caller that may do everything.
func (a *Agent) Session() backend.Session { return a.backend.As(frontend.Embedder) }

// Client connects to the agent inside the process, with the rights of Session.
func (a *Agent) Client(ctx context.Context) (*client.Client, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return a.frontend.DialRPC() }
	return client.Dial(ctx, client.Config{Addr: a.RPCAddr(), Dialer: dial})
}

// Join contacts the members at addrs (host, host:port or nodename/host:port) and returns how many
// were reached. It returns an error if none was. With replay, user events that the members remember
// are delivered. After a restart, events since the stop are always delivered: the snapshot knows
// which are new. An empty list is no error. Join waits up to two seconds for the entries and
// services of the cluster; Confidence reports whether they have arrived. An address of another
// cluster with its own entries is an error: see api.JoinRequest.Force.
func (a *Agent) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	resp, err := a.Session().Join(ctx, api.JoinRequest{Existing: addrs, Replay: replay})
	return int(resp.Num), err
}

// HasSnapshot reports whether the agent saves its peers, to find its cluster after a restart.
func (a *Agent) HasSnapshot() bool {
	return a.cluster.HasSnapshot()
}

// Confidence returns how reliable the view of this agent is now.
func (a *Agent) Confidence() api.Confidence {
	return a.View().Confidence().Confidence
}

// Tags returns the tags of this agent. They must not be modified.
func (a *Agent) Tags() map[string]string {
	return a.cluster.Tags().Current()
}

// Coordinate returns the network coordinate of a member. It is false if coordinates are disabled or
// the member has none.
func (a *Agent) Coordinate(node string) (api.Coordinate, bool) {
	return a.cluster.Coordinate(node)
}

// View returns the store of the newest snapshot of the members.
func (a *Agent) View() *view.Store {
	return a.cluster.View()
}

// Stats returns the statistics of the agent by section and key: those of Serf (Serf reference 4.6),
// and additional ones under "gossip", "view" and "dns".
func (a *Agent) Stats() api.Stats {
	stats, _ := a.Session().Stats() // fails only for a lower level
	return stats
}

// PreStop drains this host before it shuts down, as 'gossip service pre-stop' does. The drain lasts
// until Stop. Warnings, such as about an instance that has no replacement, go to the log.
func (a *Agent) PreStop(ctx context.Context) error {
	drain, err := a.Session().ServiceUpdate(api.ServiceUpdateRequest{Action: update.ActionPreStop})
	if err != nil {
		return err
	}

	drain(ctx, func(r api.ServiceUpdateRecord) {
		switch r.Step {
		case api.UpdateWarning:
			a.log.Warn(r.Text)
		case api.UpdateFailed:
			err = errors.New(r.Text)
		}
	})
	return err
}

// Leave announces that this member leaves and waits for the message to spread: about a second, or
// up to twice the broadcast timeout more if no member receives it. The agent runs until Stop.
// Leaving twice is no error.
func (a *Agent) Leave(ctx context.Context) error {
	return a.Session().LeaveToStop(ctx)
}
