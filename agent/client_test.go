package agent_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func TestClientNeedsNoToken(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "a", func(cfg *agent.Config) { cfg.RPCAuth = "secret" })
	write := api.KVWrite{Key: "color", Value: []byte("blue")}

	if _, err := agenttest.Dial(t, a).KVWrite(t.Context(), write); err == nil {
		t.Error("a client on the RPC port has written without the token")
	}

	c := agenttest.Client(t, a)
	if _, err := c.KVWrite(t.Context(), write); err != nil {
		t.Fatal(err)
	}
	if e, _, err := c.KVGet(t.Context(), "color"); err != nil || string(e.Value) != "blue" {
		t.Errorf("got %q and %v, want blue", e.Value, err)
	}
}

func TestClientBeforeStartAndAfterStop(t *testing.T) {
	t.Parallel()
	unstarted, err := agent.New(agenttest.Config("a"), agent.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := unstarted.Client(t.Context()); err == nil {
		t.Error("got a client before Start")
	}

	a := agenttest.Start(t, "b", nil)
	c := agenttest.Client(t, a)
	agenttest.Stop(t, a)
	if _, err := c.Members(t.Context()); !errors.Is(err, client.ErrClosed) {
		t.Errorf("a call after Stop: got %v, want ErrClosed", err)
	}
	if _, err := a.Client(t.Context()); err == nil {
		t.Error("got a client after Stop")
	}
}

func TestClientMakesTheAgentLeave(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "a", nil)
	if err := agenttest.Client(t, a).Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	select {
	case <-a.Done():
	case <-time.After(time.Minute):
		t.Fatal("Done is still open")
	}
	if err := a.Err(); err != nil {
		t.Error(err)
	}
}

// slowReloader keeps the connection of a reload busy until the test closes finish.
type slowReloader struct{ started, finish chan struct{} }

func (r slowReloader) Reload(ctx context.Context) (api.ReloadResponse, error) {
	close(r.started)
	select {
	case <-r.finish:
	case <-ctx.Done():
	}
	return api.ReloadResponse{}, nil
}

// As with TCP, a call behind a slow one ends with its context, and the connection stays open.
func TestClientBehindASlowCall(t *testing.T) {
	t.Parallel()
	reloader := slowReloader{started: make(chan struct{}), finish: make(chan struct{})}
	a, err := agent.New(agenttest.Config("a"), agent.Options{Reloader: reloader})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer agenttest.Stop(t, a)

	c := agenttest.Client(t, a)
	reloaded := make(chan error, 1)
	go func() {
		_, err := c.Reload(t.Context(), api.ReloadRequest{})
		reloaded <- err
	}()
	<-reloader.started

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := c.Members(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the error of the context", err)
	}

	close(reloader.finish)
	if err := <-reloaded; err != nil {
		t.Error(err)
	}
	if members, err := c.Members(t.Context()); err != nil || len(members) != 1 {
		t.Errorf("got %v and %v, want one member", members, err)
	}
}
