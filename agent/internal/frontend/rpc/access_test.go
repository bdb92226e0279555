package rpc_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
)

// secret accepts one token.
func secret(c access.Client) access.Caller {
	if c.Token == "secret" {
		return access.Caller{Level: access.Operate}
	}
	return access.Caller{Level: access.None}
}

// A token with a low level allows only some commands. The same applies to clients without a token.
func TestLevels(t *testing.T) {
	t.Parallel()
	levels := map[string]access.Level{"": access.Read, "w": access.Write, "o": access.Operate}
	s := serve(t, rpc.Config{Access: func(c access.Client) access.Caller {
		if !c.Local {
			return access.Caller{Level: access.None}
		}
		return access.Caller{Level: levels[c.Token]}
	}}, newBackend())
	for token, level := range levels {
		c := dial(t, s, token)
		for _, command := range []struct {
			needs access.Level
			run   func() error
		}{
			{access.Read, func() error { _, err := c.Members(t.Context()); return err }},
			{access.Write, func() error { return c.UpdateTags(t.Context(), nil, []string{"a"}) }},
			{access.Operate, func() error { _, err := c.ListKeys(t.Context()); return err }}, // its errors can have a body
			{access.Read, func() error { _, err := c.Stats(t.Context()); return err }},
		} {
			if err := command.run(); errors.Is(err, client.ErrAuth) != (level < command.needs) {
				t.Errorf("token %q of level %v, command of level %v: got %v", token, level, command.needs, err)
			}
		}
	}
	c, err := client.Dial(t.Context(), client.Config{Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) { return s.DialFrom(ctx, "10.0.0.1") }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Members(t.Context()); !errors.Is(err, client.ErrAuth) {
		t.Errorf("from another host without a token: got %v, want %v", err, client.ErrAuth)
	}
}
