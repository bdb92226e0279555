package peer_test

import (
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/wire"
)

// eraseCapability turns an answer of a member into that of an earlier release.
func eraseCapability(member string, msg []byte) {
	if answer, err := wire.DecodeAnswer(msg); err == nil && answer.From == member {
		answer.Capability = 0
		copy(msg, answer.Encode(0))
	}
}

// A member of the first release answers by TCP, but does not know the request for a token.
func TestAskLargeWithoutTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		n.lose = func(to string, msg []byte, stream bool) bool {
			if req, err := wire.DecodeRequest(msg); to == "b" && err == nil && req.Kind != kindLong {
				req.Kind = kindNone
				copy(msg, req.Encode(len(msg)))
			}
			eraseCapability("b", msg)
			return !stream
		}
		if got, err := a.AskLarge(t.Context(), "b", kindLong, nil); err != nil || len(got.Body) != 900 {
			t.Errorf("got %d bytes, %v", len(got.Body), err)
		}
	})
}

func TestEachAnswerAnnouncesTheCapability(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		n.lose = func(_ string, msg []byte, _ bool) bool {
			eraseCapability("c", msg)
			return false
		}
		for member, want := range map[string]peer.Capability{"a": peer.Current, "b": peer.Current, "c": peer.Before} {
			for _, kind := range []uint8{kindEcho, kindHuge, kindNo, kindNone} {
				r, err := a.Call(t.Context(), member, kind, nil, peer.Options{})
				if r.Capability != want || peer.Unsupported(err) != (kind == kindNone) ||
					peer.Predates(r, err) != (kind == kindNone && want == peer.Before) {
					t.Errorf("%s, kind %d: capability %d, error %v", member, kind, r.Capability, err)
				}
			}
		}
		for member, unsupported := range map[string]bool{"stock": true, "gone": false} {
			if r, err := a.Call(t.Context(), member, kindEcho, nil, peer.Options{}); peer.Predates(r, err) || peer.Unsupported(err) != unsupported {
				t.Errorf("%s: %v", member, err)
			}
		}
	})
}
