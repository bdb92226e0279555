package rpc_test

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

func TestStreamReportsDroppedEvents(t *testing.T) {
	t.Parallel()
	s := serve(t, rpc.Config{}, newBackend())
	raw := rawDial(t, s)
	raw.ask(api.CommandStream, api.StreamRequest{Type: "user,x-gossip-dropped"})
	raw.answer()
	const sent = 5000
	for i := range sent {
		s.Events.Append(&event.User{LTime: lamport.Time(i)})
	}
	var got, dropped uint64
	for got+dropped < sent {
		var rec struct {
			Event          string
			LTime, Dropped uint64
		}
		raw.header()
		raw.body(&rec)
		switch {
		case rec.Event == "x-gossip-dropped":
			dropped += rec.Dropped
		case rec.LTime != got+dropped:
			t.Fatalf("event %d, want %d", rec.LTime, got+dropped)
		default:
			got++
		}
	}
	if dropped == 0 {
		t.Error("nothing was dropped")
	}
}
