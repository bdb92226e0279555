package notify

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
)

func TestDeprecatedTargets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dialed := make(chan string, 2*tries)
		n := Start(Config{
			Source: newPrimary(t).zone.Load, Targets: []Target{{Addr: "first"}},
			Dial: func(_ context.Context, addr string) (net.Conn, error) {
				dialed <- addr
				return nil, net.ErrClosed
			},
		})
		defer n.Close()
		first := <-dialed
		n.SetTargets([]Target{{Addr: "second"}})
		if second := <-dialed; first != "first" || second != "second" {
			t.Errorf("notified %s and %s", first, second)
		}
	})
}
