//go:build long

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// The cluster knows a load balancer with its host names, until its last service is removed.
func TestAnnouncementEndsWithLastService(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		c, err := client.Dial(s.Context(), client.Config{Addr: fmt.Sprint(s.agent.RPCAddr())})
		if err != nil {
			s.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		await := func(parts ...string) {
			s.Helper()
			lbtest.Eventually(s.T, func() error {
				list, err := c.KVList(s.Context(), "_balancer/", true)
				if !slices.EqualFunc(list, parts, func(e api.Entry, part string) bool { return strings.Contains(string(e.Value), part) }) {
					return fmt.Errorf("got %+v, want %q", list, parts)
				}
				return err
			})
		}
		s.must("web -host shop.test -host www.test")
		ctx, stop := context.WithCancel(s.Context())
		defer stop()
		done := make(chan result, 1)
		go func() { done <- command(ctx, "run", "-config", s.config) }()
		await(`"hosts":["shop.test","www.test"]`)
		stop()
		<-done
		await(`"services":["web"]`)
		s.must("web -remove")
		await()
	})
}
