//go:build long && unix

package programs_test

import (
	"context"
	"slices"
	"testing"
	"time"
)

// The recipe runs as the manual prints it, except for the port.
func TestRecipePrimaryWithoutAReplicaWaitsAMinute(t *testing.T) {
	t.Parallel()
	h, port := newRedisHosts(t), freePort(t)
	began := time.Now()
	h.startRedis(port)
	h.startAgent(port)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	h.ctx = ctx
	for len(h.lookup("primary")) == 0 {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			t.Fatal("the primary is never listed")
		}
	}
	if took := time.Since(began); took < 59*time.Second { // Redis counts whole seconds
		t.Errorf("the primary is listed after %v", took)
	}
}

// staysAt requires that the name of the primary has only these ports, during three runs of the checks.
func (h *redisHosts) staysAt(want ...string) {
	h.t.Helper()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		if got := h.lookup("primary"); !slices.Equal(got, want) {
			h.t.Fatalf("redis-primary has the ports %v, want %v", got, want)
		}
	}
}

// The recipe runs as the manual prints it, except for the port.
func TestRecipeKeepsAFormerPrimaryOut(t *testing.T) {
	t.Parallel()
	h, a, b := newRedisHosts(t), freePort(t), freePort(t)
	primary := h.startRedis(a)
	h.startRedis(b, "--replicaof", "127.0.0.1", a)
	h.startAgent(a)
	h.startAgent(b)
	servesInFirstMinute := func(port string) {
		t.Helper()
		h.answers("primary", port)
		h.reply(port, "info server", `uptime_in_seconds:[1-5]?[0-9]\s`)
	}
	servesInFirstMinute(a)

	// After a plain restart, the replica follows again.
	primary.Kill()
	h.answers("primary")
	primary = h.startRedis(a)
	servesInFirstMinute(a)

	// In a failover, the promoted server passes in its first minute, and without a replica.
	h.reply(b, "info replication", "master_link_status:up")
	primary.Kill()
	h.reply(b, "replicaof no one", "^OK")
	servesInFirstMinute(b)

	// The former primary returns, and accepts writes until the failover tool demotes it.
	h.startRedis(a)
	h.reply(a, "info replication", "role:master")
	h.staysAt(b)
	h.reply(a, "replicaof 127.0.0.1 "+b, "^OK")
	h.answers("replica", a)
	h.answers("primary", b)
}
