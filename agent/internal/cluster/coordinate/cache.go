package coordinate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// pingVersion is the first byte of a payload.
const pingVersion = 1

// maxPayload is the maximum length of a payload that is decoded. Coordinates need 130 bytes.
const maxPayload = 1400

// VersionError means that a payload has an unknown version.
type VersionError struct{ Version byte }

func (e *VersionError) Error() string { return fmt.Sprintf("Unsupported ping version: %d", e.Version) }

// The zero value of handle writes the same format as Serf (Serf reference 1.3).
var handle codec.MsgpackHandle

// body is the encoded form of a coordinate. The names are Serf's.
type body struct {
	Vec        []float64
	Error      float64
	Adjustment float64
	Height     float64
}

// Encode returns the payload of an acknowledgement: a version byte and a msgpack map, 130 bytes.
func Encode(c Coordinate) []byte {
	out := []byte{pingVersion}
	var rest []byte
	b := body{Vec: c.Vec[:], Error: c.Error, Adjustment: c.Adjustment, Height: c.Height}
	if err := codec.NewEncoderBytes(&rest, &handle).Encode(b); err != nil {
		panic("coordinate: cannot encode numbers: " + err.Error()) // cannot happen
	}
	return append(out, rest...)
}

// Decode decodes a payload, as leniently as Serf (Serf reference 1.3). The error is a
// *VersionError, ErrDimensions, or describes the invalid data. Client.Update checks the numbers.
func Decode(payload []byte) (Coordinate, error) {
	if len(payload) == 0 {
		return Coordinate{}, errors.New("ping payload is empty")
	}
	if payload[0] != pingVersion {
		return Coordinate{}, &VersionError{Version: payload[0]}
	}
	if len(payload) > maxPayload {
		return Coordinate{}, fmt.Errorf("ping payload of %d bytes is too long", len(payload))
	}

	var b body
	if err := codec.NewDecoderBytes(payload[1:], &handle).Decode(&b); err != nil {
		return Coordinate{}, fmt.Errorf("decode ping payload: %w", err)
	}
	if len(b.Vec) != Dimensions {
		return Coordinate{}, ErrDimensions
	}
	return Coordinate{Vec: [Dimensions]float64(b.Vec), Error: b.Error, Adjustment: b.Adjustment, Height: b.Height}, nil
}

// Cache has this node's coordinate and the latest one of each peer that answered a probe. Safe for
// concurrent use, because memberlist calls it from several goroutines.
type Cache struct {
	self string

	mu     sync.Mutex
	client *Client
	peers  map[string]Coordinate
}

// NewCache returns the cache of the node self. rng is its source of random numbers.
func NewCache(self string, rng *rand.Rand) *Cache {
	return &Cache{self: self, client: NewClient(rng), peers: make(map[string]Coordinate)}
}

// AckPayload returns the payload for an acknowledgement.
func (c *Cache) AckPayload() []byte { return Encode(c.Self()) }

// Self returns this node's coordinate.
func (c *Cache) Self() Coordinate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.client.Coordinate()
}

// Get returns the coordinate of a node. This node's own is always known.
func (c *Cache) Get(node string) (Coordinate, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if node == c.self {
		return c.client.Coordinate(), true
	}
	coord, ok := c.peers[node]
	return coord, ok
}

// Distances returns the estimated round-trip times from this node to all nodes with a known
// coordinate, by name, including itself.
func (c *Cache) Distances() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	self := c.client.Coordinate()
	out := make(map[string]time.Duration, len(c.peers)+1)
	for name, coord := range c.peers {
		out[name] = self.DistanceTo(coord)
	}
	out[c.self] = 0
	return out
}

// PingComplete processes the answer of node to a probe, with its payload, after rtt. An empty
// payload is ignored: the node does not use coordinates. The errors are those of Decode and
// Client.Update.
func (c *Cache) PingComplete(node string, rtt time.Duration, payload []byte) error {
	if len(payload) == 0 {
		return nil
	}
	coord, err := Decode(payload)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.client.Update(node, coord, rtt); err != nil {
		return err
	}
	c.peers[node] = coord
	return nil
}

// Forget removes the coordinate of a node.
func (c *Cache) Forget(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.client.Forget(node)
	delete(c.peers, node)
}

// Resets returns Client.Resets, which is coordinate_resets in the RPC command stats.
func (c *Cache) Resets() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.client.Resets()
}
