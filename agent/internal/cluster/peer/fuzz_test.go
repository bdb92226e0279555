package peer_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Without a token, no message makes an agent send a longer one, also not through a relay.
func FuzzReceive(f *testing.F) {
	const kindToken, kindRelay = 254, 255
	inner := wire.Request{Kind: kindLong, From: "c"}
	for _, r := range []wire.Request{
		{Kind: kindEcho, Body: []byte("hi"), Flags: wire.FlagSameLength},
		{Kind: kindToken, Flags: wire.FlagByStream},
		{Kind: kindHuge, Flags: wire.FlagToken | wire.FlagByStream, Body: []byte("12345678")},
		{Kind: kindRelay, Body: inner.Encode(0)},
	} {
		r.From = "a"
		f.Add(r.Encode(100))
	}
	f.Add((&wire.Answer{ID: 1, From: "c"}).Encode(0))
	f.Fuzz(func(t *testing.T, raw []byte) {
		synctest.Test(t, func(t *testing.T) {
			_, b, n, end := pair()
			defer end()
			b.Receive(raw)
			synctest.Wait()
			for _, s := range n.all() {
				if s.size > len(raw) {
					t.Errorf("a message of %d bytes caused %+v", len(raw), s)
				}
			}
		})
	})
}

// Whatever a member answers, Call and AskLarge end after a few requests.
func FuzzAnswers(f *testing.F) {
	f.Add(wire.StatusDone, wire.StatusBadToken, []byte("12345678"))
	f.Add(wire.StatusTooLong, wire.StatusDone, []byte{0xff, 0x07})
	f.Add(wire.StatusUnknownKind, wire.StatusRefused, []byte("no"))
	f.Fuzz(func(t *testing.T, first, later uint8, body []byte) {
		synctest.Test(t, func(t *testing.T) {
			a, _, n, end := pair()
			defer end()
			status := first
			n.lose = func(_ string, msg []byte, _ bool) bool {
				req, _ := wire.DecodeRequest(msg)
				answer := wire.Answer{ID: req.ID, Status: status, From: "gone", Body: body}
				status = later
				a.Receive(answer.Encode(0))
				return false
			}
			_, err := a.Call(t.Context(), "gone", kindEcho, nil, peer.Options{})
			status = first
			_, errLarge := a.AskLarge(t.Context(), "gone", kindEcho, nil)
			if errors.Is(errors.Join(err, errLarge), peer.ErrNoAnswer) || len(n.all()) > 10 {
				t.Errorf("%v and %v after %d requests", err, errLarge, len(n.all()))
			}
		})
	})
}
