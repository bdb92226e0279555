//go:build unix

package programs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// redisHosts follows the recipe for a primary with replicas. A host is known by the port of its Redis.
type redisHosts struct {
	ctx         context.Context
	t           *testing.T
	s           *harness.Stage
	edge        *harness.Agent
	server, cli string
}

func newRedisHosts(t *testing.T) *redisHosts {
	t.Helper()
	need(t, "dig")
	h := &redisHosts{t: t, server: need(t, "redis-server"), cli: need(t, "redis-cli")}
	h.ctx, h.s = within(t), stage(t)
	h.edge = startAgent(h.ctx, t, h.s, harness.AgentConfig{Name: "edge"})
	return h
}

func (h *redisHosts) startRedis(port string, more ...string) *harness.Process {
	args := []string{"--bind", "127.0.0.1", "--port", port, "--save", "", "--dbfilename", port + ".rdb", "--repl-diskless-sync-delay", "0"}
	return must(h.s.Start("redis-"+port, h.server, append(args, more...)...))(h.t)
}

// startAgent takes pairs of a text of the recipe and its replacement.
func (h *redisHosts) startAgent(port string, changes ...string) {
	h.t.Helper()
	adapt := strings.NewReplacer(append(changes, "6379", port)...)
	file := must(h.s.Write(port+".hcl", adapt.Replace(recipe(h.t, "databases", "redis-primary"))))(h.t)
	startAgent(h.ctx, h.t, h.s, harness.AgentConfig{Name: port, Args: []string{"-join=" + h.edge.Gossip, "-config-file=" + file}})
}

// reply repeats a command until the reply matches.
func (h *redisHosts) reply(port, command, want string) {
	h.t.Helper()
	eventually(h.ctx, h.t, func() error {
		r, err := h.s.Run(h.ctx, nil, h.cli, append([]string{"-p", port}, strings.Fields(command)...)...)
		if err != nil || !regexp.MustCompile(want).MatchString(r.Stdout) {
			return fmt.Errorf("the reply to %q on port %s lacks %q: %+v, %w", command, port, want, r, err)
		}
		return nil
	})
}

func (h *redisHosts) lookup(role string) (ports []string) {
	for _, record := range dig(h.ctx, h.t, h.s, h.edge, "redis-"+role+".service.gossip", "SRV") {
		if fields := strings.Split(record, "_"); len(fields) == 4 {
			ports = append(ports, fields[2])
		}
	}
	slices.Sort(ports)
	return ports
}

func (h *redisHosts) answers(role string, want ...string) {
	h.t.Helper()
	eventually(h.ctx, h.t, func() error {
		if got := h.lookup(role); !slices.Equal(got, want) {
			return fmt.Errorf("redis-%s has the ports %v, want %v", role, got, want)
		}
		return nil
	})
}

// replicaIs waits until edge sees this status of a host's instance of redis-replica.
func (h *redisHosts) replicaIs(port, status string) {
	h.t.Helper()
	type instance struct{ Node, Status string }
	eventually(h.ctx, h.t, func() error {
		out, err := h.edge.Must(h.ctx, "why", "-format=json", "redis-replica")
		if err != nil {
			return err
		}
		var why struct{ Instances []instance }
		if err := json.Unmarshal([]byte(out), &why); err != nil || !slices.Contains(why.Instances, instance{port, status}) {
			return fmt.Errorf("%s is not %s: %s, %w", port, status, out, err)
		}
		return nil
	})
}

func TestRecipePrimary(t *testing.T) {
	t.Parallel()
	h, a, b := newRedisHosts(t), freePort(t), freePort(t)
	var servers []*harness.Process
	for _, port := range []string{a, b} {
		servers = append(servers, h.startRedis(port))
		h.startAgent(port, "uptime_in_seconds:[1-5]?[0-9]", "uptime_in_seconds:[0-2]")
	}
	h.replicaIs(a, "passing") // a primary without a replica
	h.answers("primary", slices.Sorted(slices.Values([]string{a, b}))...)
	h.reply(b, "replicaof 127.0.0.1 "+a, "^OK")
	h.answers("replica", b)
	h.answers("primary", a)

	servers[0].Kill()
	h.answers("primary")
	h.reply(b, "info replication", `down_since_seconds:([5-9]|\d\d)`) // its check has run since, and keep_critical would be over
	h.answers("replica", b)

	// The promoted replica keeps the reads, but only until it has a replica of its own.
	h.reply(b, "replicaof no one", "^OK")
	h.answers("primary", b)
	h.answers("replica", b)
	replica := h.startRedis(a, "--replicaof", "127.0.0.1", b)
	h.answers("replica", a)

	// The replica restarts empty, and cannot reach a primary.
	servers[1].Kill()
	replica.Kill()
	h.startRedis(a, "--replicaof", "127.0.0.1", b, "--dbfilename", "empty.rdb")
	h.reply(a, "info replication", "role:slave")
	h.answers("primary")
	h.answers("replica")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); { // three of its checks
		if got := dig(h.ctx, t, h.s, h.edge, "redis-replica.service.gossip", "A"); len(got) > 0 {
			t.Fatalf("the empty replica is listed: %v", got)
		}
	}
}

// Two servers that have just started swap their roles, as in a rolling upgrade. The check of the new
// primary runs before that of the new replica.
func TestRecipeSwitchover(t *testing.T) {
	t.Parallel()
	h, a, b := newRedisHosts(t), freePort(t), freePort(t)
	h.startRedis(a)
	h.startRedis(b, "--replicaof", "127.0.0.1", a)
	// Neither time of the recipe ends during the test.
	changes := []string{"uptime_in_seconds:[1-5]?[0-9]", "uptime_in_seconds:[0-9]+", `"3s"`, `"1h"`}
	hold, held := h.s.Path("hold"), h.s.Path("held")
	wait := fmt.Sprintf("while [ $GOSSIP_SERVICE_ID = redis-replica -a -e %s ]; do touch %s; sleep 0.1; done; ", hold, held)
	h.startAgent(a, append(changes, "info=", wait+"info=")...)
	h.startAgent(b, changes...)
	h.answers("replica", b)

	must(h.s.Write("hold", ""))(t)
	eventually(h.ctx, t, func() error { _, err := os.Stat(held); return err })
	h.reply(b, "replicaof no one", "^OK")
	h.reply(a, "replicaof 127.0.0.1 "+b, "^OK")
	h.replicaIs(b, "critical")
	h.answers("primary", b)
	if got := h.lookup("replica"); !slices.Equal(got, []string{b}) {
		t.Errorf("before the check of the new replica has run, reads go to %v, want %s", got, b)
	}
	if err := os.Remove(hold); err != nil {
		t.Fatal(err)
	}
	h.answers("replica", a)

	// A promoted server has the data, however young it is.
	h.reply(a, "shutdown nosave", "")
	h.replicaIs(b, "passing")

	// A former primary that has just restarted may lack it.
	h.answers("replica", b)
	h.startRedis(a, "--dbfilename", "empty.rdb")
	h.reply(a, "info replication", "role:master")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); { // three of its checks
		if got := h.lookup("replica"); slices.Contains(got, a) {
			t.Fatalf("the restarted primary is listed: %v", got)
		}
	}
}
