package containers

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/frame"
)

// serveOldAgent answers as an agent that knows only the handshake.
func serveOldAgent(conn net.Conn) {
	defer conn.Close()
	for in := frame.NewReader(conn); ; {
		var header api.RequestHeader
		raw, err := in.Next(nil, 1<<10)
		if err != nil || frame.Decode(raw, &header) != nil {
			return
		}
		_, _ = in.Next(nil, 1<<10) // the body

		answer := api.ResponseHeader{Seq: header.Seq}
		if header.Command != api.CommandHandshake {
			answer.Error = string(api.ErrUnsupportedCommand)
		}
		raw, _ = frame.Append(nil, answer)
		_, _ = conn.Write(raw)
	}
}

// The watcher must register nothing with an agent that would ignore the process.
func TestOldAgentIsRefused(t *testing.T) {
	t.Parallel()
	dial := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serveOldAgent(far)
		return near, nil
	}
	if err := Watch(t.Context(), Config{Agent: client.Config{Dialer: dial}}); !errors.Is(err, ErrOldAgent) {
		t.Errorf("got %v", err)
	}
}
