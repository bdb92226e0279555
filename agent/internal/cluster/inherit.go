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

// Members pass on nothing about failed ones. An agent that starts beside an isolated one would take
// their side for the whole cluster. So it takes over the losses, and then measures for itself.

// maxInherited limits the answer to KindLosses.
const maxInherited = 512

// loss is an element of that answer.
type loss struct {
	Name string            `json:"name"`
	Addr netip.AddrPort    `json:"addr"`
	Age  time.Duration     `json:"age"`
	Tags map[string]string `json:"tags,omitempty"`
}

func (c *Cluster) answerLosses(string, []byte, int) ([]byte, error) {
	var names []string
	c.trustTracker.with(func(t *trust.Tracker) {
		if !t.Doubt().Since.IsZero() {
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
	var list []loss
	if err == nil {
		err = json.Unmarshal(reply.Body, &list)
	}
	if err != nil {
		return err
	}
	now := time.Now()
	snap := c.view.Roster()
	var lost savedMembers
	for _, l := range list[:min(len(list), maxInherited)] {
		if _, listed := snap.Member(l.Name); !listed && l.Name != "" && l.Addr.IsValid() && l.Age >= 0 && l.Age < c.cfg.ReconnectTimeout {
			lost = append(lost, savedMember{l.Name, l.Addr, view.StatusFailed, now.Add(-l.Age), l.Tags})
		}
	}
	if len(lost) > 0 {
		c.trustTracker.restore(now, lost.known(now, now.Add(-c.cfg.ReconnectTimeout), c.cfg.ReconnectTimeout))
		c.listFailed(lost)
		c.recordFailed(lost)
	}
	return nil
}
