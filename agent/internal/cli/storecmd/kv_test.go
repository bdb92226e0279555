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
	"github.com/gossip/gossip/agent/api/frame"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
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

// TestDeletionWaitsOnlyForItself: 'kv rm -recursive -wait' needs the deletion on each member, but not
// the writes that follow it.
func TestDeletionWaitsOnlyForItself(t *testing.T) {
	const local, near, distant = 0, 1, 2
	clustertest.Simulate(t, func(t *testing.T) {
		c := clustertest.New(t)
		defer c.End()
		c.Form(3, nil)
		c.Net.DelayAt(inmemory.Addr(distant), 100*time.Millisecond)

		cl := c.Nth(local).Client()
		options := kvWriteFlags(new(flag.FlagSet))
		*options.wait = 2 * time.Second
		remove := func() (text string, err error) {
			c.Write(inmemory.Name(local), "app/config", "old")
			_, text, err = kvWrite(t.Context(), new(cli.Env), cl, api.KVWrite{Key: "app/", Delete: true, Prefix: true}, options)
			return text, err
		}

		// The near member has confirmed the deletion, and misses the next write.
		time.AfterFunc(50*time.Millisecond, func() {
			c.Net.LossAt(inmemory.Addr(near), 1)
			c.Write(inmemory.Name(local), "other", "new")
		})
		if text, err := remove(); err != nil {
			t.Errorf("%v: %s", err, text)
		}
		if text, err := remove(); err == nil {
			t.Errorf("success although a member has missed the deletion: %s", text)
		}
	})
}
