package wire_test

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/wire"
)

func TestDigestMayEndBeforeTheTimeOfStamps(t *testing.T) {
	t.Parallel()
	whole := wire.Digest{Left: true, EventMillis: 7}
	request := wire.EncodeDigest(wire.DigestRequest{})
	for room, want := range map[int]wire.Digest{wire.DigestSize: whole, len(request): {Left: true}} {
		body := whole.EncodeWithin(room)
		if d, err := wire.DecodeDigest[wire.Digest](body); err != nil || d != want || len(body) > room {
			t.Errorf("room for %d bytes: got %d with %+v, %v", room, len(body), d, err)
		}
		if _, err := wire.DecodeDigest[wire.Digest](body[:len(body)-1]); err == nil {
			t.Errorf("room for %d bytes: a truncated digest is accepted", room)
		}
	}
}
