//go:build linux

package underload_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// onService runs 'gossip service' on a host, and checks its exit code and output.
func onService(ctx context.Context, t *testing.T, h *fleet.Host, code int, want string, args ...string) {
	t.Helper()
	r := must(h.Command(ctx, "service", args...))(t)
	if t.Logf("%s: service %s\n%s%s", h.Name, strings.Join(args, " "), r.Stderr, r.Stdout); r.Code != code || !strings.Contains(r.Stderr+r.Stdout, want) {
		t.Fatalf("exit code %d, want %d and the text %q", r.Code, code, want)
	}
}

func TestServiceUpdateFailsNoRequest(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	f := startFleet(ctx, t, s, fleet.Config{Hosts: 3, HAProxy: true, Nginx: true, Args: func(h *fleet.Host) []string {
		return []string{fmt.Sprintf(`-event-handler=user:deploy=%s service update web -drain 0s -- %s "$(cat)"`, h.CLI, h.Install)}
	}})
	load := f.StartLoad(ctx, 500)
	defer load.Stop()

	// One event starts all three updates at the same instant.
	t.Log(must(f.LB.Must(ctx, "event", "-wait=2m", "deploy", "v2"))(t))
	for _, h := range f.Hosts {
		if got := h.Releases(); !slices.Equal(got, []string{"v1", "v2"}) {
			t.Fatalf("%s has run %v", h.Name, got)
		}
	}
	h := f.Hosts[0]
	update := func(code int, want, release string, options ...string) {
		t.Helper()
		onService(ctx, t, h, code, want, slices.Concat([]string{"update", "web", "-drain=0s"}, options, []string{"--", h.Install, release})...)
	}
	update(1, "500 Internal Server Error", fleet.Answers500, "-check-timeout=10s")
	update(0, "2 load balancers confirm that web is in use", "v3")
	update(1, "cannot unpack", fleet.InstallFails)

	result := load.Stop()
	t.Logf("%d requests: %v", result.Requests, result.Answers)
	if result.Err() != nil || result.Answers["v2"] == 0 {
		t.Errorf("%v; responses: %v", result.Err(), result.Answers)
	}
}

func TestServiceUpdateWithFaults(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	f := startFleet(ctx, t, s, fleet.Config{Hosts: 2, HAProxy: true})
	h, lb := f.Hosts[0], f.Balancers[0]
	run := func(code int, want, args string) {
		t.Helper()
		onService(ctx, t, h, code, want, strings.Fields(args)...)
	}
	serving := func(n int) {
		t.Helper()
		if err := f.Serving(ctx, n); err != nil {
			t.Fatal(err)
		}
	}
	run(1, "not defined on this agent", "update db -- true")
	run(1, "nothing was changed", "update web -- /no/such/command")
	run(1, "the minimum is 2", "update web -min-healthy 2 -- true")
	run(1, "-drain requires -wait", "drain web on -drain 1s")

	run(0, "1 load balancer confirms that web gets no traffic", "drain web on -wait -drain 0s")
	onService(ctx, t, f.Hosts[1], 1, "0 of 1 other instances", "update", "web", "-min-healthy-timeout=0s", "--", "true")
	run(1, "web gets no traffic: it is draining", "update web -drain 0s -- true")
	run(0, "1 load balancer confirms that web is in use", "drain web off -wait")
	if servers := must(harness.HAProxyServers(s.Path("haproxy.sock"), "web"))(t); !strings.HasPrefix(servers[h.Name], "UP") { // "UP 2/3" after one slow check
		t.Errorf("HAProxy has %v", servers)
	}

	// The timeout includes the wait for the load balancer.
	run(1, "sleep was stopped: the update took more than 8s", "update web -drain 0s -timeout 8s -- sleep 60")
	serving(2)
	cli := must(s.Start("update", "gossip", "service", "update", "-rpc-addr="+h.RPC, "-drain=0s", "web", "--",
		"sh", "-c", "echo $$ > command.pid; exec sleep 600"))(t)
	var pid []byte
	eventually(ctx, t, func() (err error) {
		if pid, err = os.ReadFile(s.Path("command.pid")); err == nil && len(pid) == 0 {
			err = os.ErrNotExist
		}
		return err
	})
	serving(1)
	cli.Kill()
	serving(2)
	eventually(ctx, t, func() error {
		if stat, err := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/stat"); err == nil && !strings.Contains(string(stat), ") Z ") {
			return fmt.Errorf("the command still runs: %s", stat)
		}
		return nil
	})

	lb.Sync.Kill()
	run(1, "has not been connected to its agent", "update web -drain 0s -balancer-timeout 6s -- "+h.Install+" v2")
	run(0, "Warning: load balancer on lb", "update web -drain 0s -force -- true")
	if err := lb.StartSync(ctx); err != nil {
		t.Fatal(err)
	}
	run(0, "1 load balancer confirms", "update web -drain 0s -- true")
	if got := h.Releases(); len(got) != 1 {
		t.Errorf("a refused update has run its command: %v", got)
	}
}
