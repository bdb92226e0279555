package cluster

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/wire"
)

// History returns the recent events of each member.
func (c *Cluster) History() *history.History { return c.history }

// recordIntent adds a join or leave intent to the history.
func (c *Cluster) recordIntent(m wire.Message) {
	switch m := m.(type) {
	case *wire.Join:
		c.history.Intent(time.Now(), m.Node, history.JoinIntent, m.LTime, "")
		if m.Node == c.cfg.NodeName && c.snapshot != nil {
			// After a crash, an intent that the snapshot lacks would count as one of another run.
			c.snapshot.RecordClock(m.LTime)
		}
	case *wire.Leave:
		text := ""
		if m.Prune {
			text = "to be forgotten at once"
		}
		c.history.Intent(time.Now(), m.Node, history.LeaveIntent, m.LTime, text)
	}
}
