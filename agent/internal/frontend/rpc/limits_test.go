package rpc_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
)

// TestIdleConnectionsMakeRoom: at a limit, the client with the most connections loses its longest idle one.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, rpc.Config{MaxConns: 4, MaxPerClient: 3}, newBackend())
		connect := func(ip string) *rawClient {
			conn, err := s.DialFrom(t.Context(), ip)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			time.Sleep(time.Second)
			return &rawClient{t: t, conn: conn, in: frame.NewReader(conn)}
		}
		dial := func(ip string) *rawClient {
			r := connect(ip)
			r.ask(api.CommandHandshake, api.HandshakeRequest{Version: 1})
			r.answer()
			time.Sleep(time.Second)
			return r
		}
		alive := func(r *rawClient) {
			t.Helper()
			r.ask(api.CommandStats, nil)
			r.answer()
			r.body(&api.Stats{})
			time.Sleep(time.Second)
		}
		other := dial("10.0.0.2")
		first, second, third := dial("10.0.0.1"), dial("10.0.0.1"), dial("10.0.0.1")
		alive(first) // from here on, the second is the longest idle

		fourth := dial("10.0.0.1") // above the limit of the client
		second.hungUp()
		dial("10.0.0.3") // above the limit of the server
		third.hungUp()
		alive(other)

		for _, busy := range []*rawClient{first, fourth} {
			busy.ask(api.CommandStream, api.StreamRequest{Type: "user"})
			busy.answer()
		}
		alive(other)
		dial("10.0.0.4") // of those that are idle, 10.0.0.3 is so the longest
		alive(other)
		other.ask(api.CommandStream, api.StreamRequest{Type: "user"})
		other.answer()
		last := dial("10.0.0.5")
		last.ask(api.CommandStream, api.StreamRequest{Type: "user"})
		last.answer()
		connect("10.0.0.6").hungUp() // none is idle
	})
}

func TestWaitingClientsLeaveAReserve(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, rpc.Config{MaxConns: 4, MaxPerClient: 2, Reserve: 2}, newBackend())
		leak := func(command string, req any) (r *rawClient, refused bool) {
			time.Sleep(time.Second)
			r = rawDial(t, s)
			r.ask(command, req)
			return r, strings.HasPrefix(r.header().Error, "too many RPC connections")
		}
		for i := range 10 {
			if _, refused := leak(api.CommandStream, api.StreamRequest{Type: "user"}); refused != (i >= 2) {
				t.Fatalf("stream %d: refused is %v", i, refused)
			}
		}
		time.Sleep(time.Second)
		operator := rawDial(t, s)
		watcher, refused := leak(api.CommandKVWatch, api.KVWatchRequest{})
		if watcher.body(&api.KVWatchResponse{}); !refused {
			t.Error("a watch of entries uses the reserve")
		}
		operator.ask(api.CommandStats, nil)
		operator.answer()
		operator.body(&api.Stats{})
	})
}
