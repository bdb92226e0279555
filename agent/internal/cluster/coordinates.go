package cluster

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/coordinate"
)

// pinger updates the network coordinates from the probes of memberlist.
type pinger struct {
	cache *coordinate.Cache
	log   hclog.Logger
}

// AckPayload returns the coordinate of this agent for an acknowledgement.
func (p pinger) AckPayload() []byte { return p.cache.AckPayload() }

// PingComplete adds the result of a probe.
func (p pinger) PingComplete(node string, rtt time.Duration, payload []byte) {
	if rtt == 0 {
		metrics.IncrCounter([]string{"serf", "coordinate", "zero-rtt"}, 1)
	}

	before := p.cache.Self()
	err := p.cache.PingComplete(node, rtt, payload)

	var version *coordinate.VersionError
	switch {
	case err == nil:
		adjustment := p.cache.Self().DistanceTo(before)
		metrics.AddSample([]string{"serf", "coordinate", "adjustment-ms"}, float32(adjustment.Seconds()*1000))
	case errors.As(err, &version):
		p.log.Error(err.Error(), "member", node)
	default:
		metrics.IncrCounter([]string{"serf", "coordinate", "rejected"}, 1)
		p.log.Trace("coordinate rejected", "member", node, "err", err)
	}
}

// Coordinate returns the network coordinate of a member. It returns false if coordinates are
// disabled or the member has none.
func (c *Cluster) Coordinate(node string) (api.Coordinate, bool) {
	if c.coordinates == nil {
		return api.Coordinate{}, false
	}
	coord, ok := c.coordinates.Get(node)
	if !ok {
		return api.Coordinate{}, false
	}
	return api.Coordinate{
		Vec:        coord.Vec[:],
		Error:      coord.Error,
		Adjustment: coord.Adjustment,
		Height:     coord.Height,
	}, true
}

// forget deletes the coordinate and other data of a member that was forgotten.
func (c *Cluster) forget(node string) {
	if c.coordinates != nil {
		c.coordinates.Forget(node)
	}
	c.hooks.Forget(node)
}

// Coordinates returns the coordinates of all members, or nil if they are disabled.
func (c *Cluster) Coordinates() *coordinate.Cache { return c.coordinates }
