//go:build linux && long

package programs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// redisRingConfig takes the agent, settings of the service, and the ports of statistics and pool.
const redisRingConfig = `
state_dir = "lbsync-state"
source "gossip" {
  address = %q
  settle  = "0s"
}
service "redis" {
  endpoint { allow_loopback = true }
  %s
}
target "twemproxy" "cache" {
  file { dest = "pools.yml" }
  restart {
    command      = ["sh", "restart"]
    stats        = "127.0.0.1:%s"
    min_interval = "1s"
  }
  pool "redis" {
    service = "redis"
    listen  = "127.0.0.1:%s"
    redis   = true
  }
}
`

// redisRing is twemproxy in front of the Redis servers of the members a and b.
type redisRing struct {
	*testing.T
	ctx         context.Context
	stage       *harness.Stage
	a, b        *harness.Agent // gossip-lbsync uses b
	stats, pool string         // ports
	daemon      *harness.Process
}

func startRedisRing(t *testing.T, settings string) *redisRing {
	t.Parallel()
	need(t, "nutcracker")
	r := &redisRing{T: t, ctx: within(t), stage: stage(t), stats: freePort(t), pool: freePort(t)}
	r.a = r.startMember("a")
	r.b = r.startMember("b", "-join="+r.a.Gossip)

	script := string(must(os.ReadFile("twemproxy/restart"))(t))
	must(r.stage.Write("restart", strings.ReplaceAll(script, "22222", r.stats)))(t)
	r.configure(settings)
	r.startDaemon()
	t.Cleanup(func() {
		r.daemon.Stop()
		if pid, err := strconv.Atoi(strings.Join(lines(r.stage.Path("nutcracker.pid")), "")); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})

	r.awaitServers(2)
	eventually(r.ctx, t, func() error { // until a knows of the load balancer
		if got := r.service("drain off -wait"); !strings.Contains(got.Stderr, "1 load balancer confirms") {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
	return r
}

func (r *redisRing) startMember(name string, args ...string) *harness.Agent {
	port := freePort(r.T)
	must(r.stage.Start("redis-"+name, need(r.T, "redis-server"), "--bind", "127.0.0.1", "--port", port, "--save", ""))(r.T)
	services := `{"services": [{"name": "redis", "port": ` + port + `}, {"name": "other", "port": ` + port + `}]}`
	args = append(args, "-config-file="+must(r.stage.Write(name+".json", services))(r.T))
	return startAgent(r.ctx, r.T, r.stage, harness.AgentConfig{Name: name, Args: args})
}

func (r *redisRing) startDaemon() {
	r.daemon = must(r.stage.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(r.T)
}

// replaceProxy starts gossip-lbsync again without its state and its file, as on a new proxy.
func (r *redisRing) replaceProxy() {
	r.daemon.Stop()
	if err := errors.Join(os.RemoveAll(r.stage.Path("lbsync-state")), os.Remove(r.stage.Path("pools.yml"))); err != nil {
		r.Fatal(err)
	}
	r.startDaemon()
	eventually(r.ctx, r.T, func() error { return r.stage.InSync(r.ctx, "lbsync.hcl") })
}

// awaitState waits until the agent of the proxy lists a Redis in a state.
func (r *redisRing) awaitState(state string) {
	eventually(r.ctx, r.T, func() error {
		got := must(r.stage.Run(r.ctx, nil, "gossip", "service", "ls", "-rpc-addr="+r.b.RPC, "-all", "redis"))(r.T)
		if !strings.Contains(got.Stdout, state) {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}

func (r *redisRing) configure(settings string) {
	must(r.stage.Write("lbsync.hcl", fmt.Sprintf(redisRingConfig, r.b.RPC, settings, r.stats, r.pool)))(r.T)
}

// awaitServers waits until the running twemproxy has a number of servers, and accepts clients. Its file
// changes before its restart, and the status of gossip-lbsync only after it.
func (r *redisRing) awaitServers(want int) {
	r.Helper()
	eventually(r.ctx, r.T, func() error {
		stats, err := net.Dial("tcp", "127.0.0.1:"+r.stats)
		if err != nil {
			return err
		}
		defer stats.Close()
		text, err := io.ReadAll(stats)
		if err != nil || strings.Count(string(text), `"server_eof"`) != want {
			return errors.Join(err, fmt.Errorf("want %d servers in:\n%s", want, text))
		}

		pool, err := net.Dial("tcp", "127.0.0.1:"+r.pool)
		if err != nil {
			return err
		}
		defer pool.Close()
		return r.stage.InSync(r.ctx, "lbsync.hcl")
	})
}

// service runs 'gossip service' on a.
func (r *redisRing) service(args string) harness.Result {
	return must(r.stage.Run(r.ctx, nil, "gossip", strings.Fields("service "+args+" -rpc-addr="+r.a.RPC)...))(r.T)
}

// expect runs 'gossip service' on a, and checks its exit code and a pattern for standard error.
func (r *redisRing) expect(args string, code int, pattern string) {
	r.Helper()
	if got := r.service(args); got.Code != code || !regexp.MustCompile(pattern).MatchString(got.Stderr) {
		r.Errorf("%s: got %+v, want %d and %q", args, got, code, pattern)
	}
}

const ringKeys = 30

// count sends a command for each key through twemproxy, and returns how often it gets a reply.
func (r *redisRing) count(command, reply string) (n int) {
	for i := range ringKeys {
		key := fmt.Sprintf("%d-key", i)
		out := must(exec.CommandContext(r.ctx, need(r.T, "redis-cli"), "-p", r.pool, command, key).Output())(r.T)
		if strings.TrimSpace(string(out)) == reply {
			n++
		}
	}
	return n
}

func TestDrainWithATimeoutWarns(t *testing.T) {
	r := startRedisRing(t, `drain { timeout = "2m" }`)
	r.expect("drain on -wait", 1, `(?s)moves the keys of redis.*drain.timeout \(2m0s\).*without -wait`)
	for _, order := range []string{"drain", "maintenance"} {
		r.expect(order+" other on", 0, "^$")
		r.expect(order+" redis on", 0, order+" lasts over 2m0s, twemproxy moves the keys of redis")
		r.expect(order+" redis off", 0, "^$")
	}

	got := must(r.stage.Run(r.ctx, nil, "gossip-lbsync", "drain", "-config=lbsync.hcl", "redis", "a"))(t)
	if got.Code != 0 || !strings.Contains(got.Stderr, "moves its keys") {
		t.Errorf("got %+v", got)
	}
}

// A script that retires a Redis waits until it has no keys. Its return loses writes, as warned.
func TestDrainRetiresRedis(t *testing.T) {
	r := startRedisRing(t, `drain { timeout = "3s" }`)
	r.expect("drain on -wait", 0, "(?s)lasts over 3s.*1 load balancer confirms that redis gets no traffic")
	written := r.count("INCR", "1")
	r.expect("drain off -wait", 0, "1 load balancer confirms")
	r.awaitServers(2)
	if kept := r.count("GET", "1"); written != ringKeys || kept == written {
		t.Errorf("%d of %d writes are kept, so no key has moved", kept, written)
	}
}

// TestRingKeepsInterruptedServers of gossip-lbsync has longer drains, in virtual time.
func TestDrainKeepsKeysOfRedis(t *testing.T) {
	r := startRedisRing(t, "")
	r.expect("drain on -wait -balancer-timeout=9m", 1, "remove the service")
	r.expect("drain other on -wait", 0, "")
	r.expect("drain other off", 0, "^$")
	if got := must(r.stage.Run(r.ctx, nil, "gossip-lbsync", "drain", "-config=lbsync.hcl", "redis", "a"))(t); got.Code != 1 {
		t.Errorf("got %+v", got)
	}

	// Each write must reach the value of the one before.
	r.count("INCR", "1")
	for n, order := range []string{"drain", "maintenance"} {
		r.expect(order+" on", 0, "^$")
		r.awaitState(order)
		r.replaceProxy()
		if kept := r.count("INCR", strconv.Itoa(n+2)); kept != ringKeys {
			t.Errorf("%s: a new proxy finds %d of %d keys", order, kept, ringKeys)
		}
		r.expect(order+" off", 0, "^$")
	}
	r.expect("drain off -wait", 0, "1 load balancer confirms")
	if kept := r.count("GET", "3"); kept != ringKeys {
		t.Errorf("%d of %d keys have all writes", kept, ringKeys)
	}

	// The drain of a reboot is confirmed.
	r.expect("pre-stop", 0, "1 load balancer confirms that redis gets no traffic")
}

// Only the agent fails, so its Redis still shows which keys it gets.
func TestNewProxyKeepsKeysOfAFailedRedis(t *testing.T) {
	r := startRedisRing(t, "")
	r.startMember("c", "-join="+r.a.Gossip) // or b would appear isolated
	r.awaitServers(3)
	r.count("INCR", "1")

	r.a.Kill()
	if err := r.b.Sees(r.ctx, "a", "failed"); err != nil {
		t.Fatal(err)
	}
	r.replaceProxy()
	if kept := r.count("GET", "1"); kept != ringKeys {
		t.Errorf("a new proxy finds %d of %d keys", kept, ringKeys)
	}
}
