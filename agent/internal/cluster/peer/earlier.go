package peer

import (
	"context"
	"errors"
)

// Before is the capability of the releases 28bc16d, 384c772 and 478d30e4, which announce none. Only
// the requests that they know tell them apart.
const Before Capability = 0

// Predates reports whether the result of a request shows a release with the capability Before that
// lacks the request.
func Predates(r Reply, err error) bool {
	return errors.Is(err, ErrUnknownKind) && r.Capability == Before
}

// askWithoutToken is AskLarge for release 28bc16d, which has no tokens, and no long answers.
func (p *Peer) askWithoutToken(ctx context.Context, name string, kind uint8, body []byte) (Reply, error) {
	return p.Ask(ctx, name, kind, body, Options{
		Length:         MaxPacket,
		Tries:          1,
		Wait:           largeWait,
		ByStream:       true,
		AnswerByStream: true,
	})
}
