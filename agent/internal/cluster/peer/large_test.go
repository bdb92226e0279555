package peer_test

import (
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/wire"
)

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
			return !stream
		}
		if got, err := a.AskLarge(t.Context(), "b", kindLong, nil); err != nil || len(got.Body) != 900 {
			t.Errorf("got %d bytes, %v", len(got.Body), err)
		}
	})
}
