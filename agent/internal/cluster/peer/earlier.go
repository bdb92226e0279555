package peer

import (
	"context"
	"errors"
)

// Before is the capability of the versions 0.1.0, 0.2.0 and 0.3.0, which announce none. Only
// the requests that they know tell them apart.
const Before Capability = 0

// Predates reports whether the result of a request shows a version with the capability Before that
// lacks the request.
func Predates(r Reply, err error) bool {
	return errors.Is(err, ErrUnknownKind) && r.Capability == Before
}

// askWithoutToken is AskLarge for version 0.1.0, which has no tokens, and no long answers.
func (p *Peer) askWithoutToken(ctx context.Context, name string, kind uint8, body []byte) (Reply, error) {
	return p.Ask(ctx, name, kind, body, Options{
		Length:         MaxPacket,
		Tries:          1,
		Wait:           largeWait,
		ByStream:       true,
		AnswerByStream: true,
	})
}
