package cluster

import (
	"context"
	"encoding/json"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

// Members do not pass on the failed members that they know. A new agent that joins an isolated one
// would therefore mistake their side of the partition for the whole cluster. So the new agent
// copies the lost members of its peer, and then measures the isolation for itself.

// maxInherited limits the answer to KindLosses.
const maxInherited = 512

// loss describes one lost member in the answer to KindLosses. Age is the time since its failure.
type loss struct {
	Name string            `json:"name"`
	Addr netip.AddrPort    `json:"addr"`
	Age  time.Duration     `json:"age"`
	Tags map[string]string `json:"tags,omitempty"`
}

// answerLosses is the handler for KindLosses. It returns the failed members whose loss isolates
// this agent. The list is empty if the agent is not isolated.
func (c *Cluster) answerLosses(string, []byte, int) ([]byte, error) {
	var names []string
	c.trustTracker.with(func(t *trust.Tracker) {
		if !t.OpenLosses().Since.IsZero() {
			names = t.Lost()
		}
	})

	snap := c.view.Roster()
	list := []loss{}
	for _, name := range names {
		if m, ok := snap.Member(name); ok && m.Status == view.StatusFailed && len(list) < maxInherited {
			list = append(list, loss{name, m.AddrPort(), time.Since(snap.Marks.Of(name).Since), m.Tags})
		}
	}
	return json.Marshal(list)
}

// inheritLosses lists the lost members of another agent as failed, unless this agent knows them.
func (c *Cluster) inheritLosses(ctx context.Context, member string) error {
	reply, err := c.peers.Call(ctx, member, peer.KindLosses, nil, peer.Options{})
	if peer.Unsupported(err) {
		return nil
	}
	if err != nil {
		return err
	}
	var list []loss
	if err := json.Unmarshal(reply.Body, &list); err != nil {
		return err
	}

	now := time.Now()
	snap := c.view.Roster()
	var lost savedMembers
	for _, l := range list[:min(len(list), maxInherited)] {
		_, listed := snap.Member(l.Name)
		valid := l.Name != "" && l.Addr.IsValid() && l.Age >= 0
		expired := l.Age >= c.cfg.ReconnectTimeout
		if valid && !listed && !expired {
			lost = append(lost, savedMember{l.Name, l.Addr, view.StatusFailed, now.Add(-l.Age), l.Tags})
		}
	}

	if len(lost) > 0 {
		// With the earliest possible start, all these losses count as part of an isolation.
		isolatedSince := now.Add(-c.cfg.ReconnectTimeout)
		c.trustTracker.restore(now, lost.known(now, isolatedSince, c.cfg.ReconnectTimeout))
		c.listFailed(lost)
		c.recordFailed(lost)
	}
	return nil
}
