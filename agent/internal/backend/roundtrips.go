package backend

import (
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/coordinate"
)

// RoundTrips returns a function that estimates the round trip from one member to others, or nil if
// that member has no coordinate.
func (s Session) RoundTrips(from string) (func(to string) (time.Duration, bool), error) {
	if err := s.allow(access.See, access.Members, from); err != nil {
		return nil, err
	}

	// locate converts the coordinate of a member from the form of the API.
	locate := func(member string) (c coordinate.Coordinate, ok bool) {
		known := s.b.coordinate(member)
		c.Error = known.Coord.Error
		c.Adjustment = known.Coord.Adjustment
		c.Height = known.Coord.Height
		copy(c.Vec[:], known.Coord.Vec)
		return c, known.Ok
	}

	origin, ok := locate(from)
	if !ok {
		return nil, nil //nolint:nilnil // an unknown member is no fault
	}
	return func(to string) (time.Duration, bool) {
		c, ok := locate(to)
		return origin.DistanceTo(c), ok
	}, nil
}
