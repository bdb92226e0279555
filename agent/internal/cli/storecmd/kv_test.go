package storecmd

import (
	"context"
	"flag"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/frame"
)

func TestSlowDeletion(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		took             time.Duration
		hangsUp, unknown bool
	}{{took: 30 * time.Second}, {took: time.Hour, unknown: true}, {hangsUp: true, unknown: true}} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				in := frame.NewReader(far)
				read := func() {
					_, _ = in.Next(nil, 1<<10)
					_, _ = in.Next(nil, 1<<10)
				}
				send := func(v any) {
					msg, _ := frame.Append(nil, v)
					_, _ = far.Write(msg)
				}
				read()
				send(api.ResponseHeader{Seq: 1})
				read()
				if time.Sleep(tt.took); !tt.hangsUp {
					send(api.ResponseHeader{Seq: 2})
					send(api.KVWriteResponse{})
				}
			}()
			cl, err := client.Dial(t.Context(), client.Config{Dialer: func(context.Context, string, string) (net.Conn, error) { return near, nil }})
			if err != nil {
				t.Fatal(err)
			}
			_, err = kvChange(t.Context(), new(cli.Env), cl, api.KVWrite{Key: "app/", Delete: true, Prefix: true}, kvWriteFlags(new(flag.FlagSet)))
			if (err != nil) != tt.unknown || err != nil && !strings.Contains(err.Error(), "gossip kv ls app/") {
				t.Errorf("%+v: got %v", tt, err)
			}
			<-cl.Done()
		})
	}
}
