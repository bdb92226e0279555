// Command twemproxy shows how twemproxy follows members with memcached and redis. One server moves to
// another address, two die, one leaves, and the keys of all other servers stay. Run it with
// `go run ./examples/twemproxy` after `make build`.
package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed lbsync.hcl restart
var files embed.FS

func main() {
	programs := []string{"nutcracker", "memcached", "redis-server"}
	harness.Main("twemproxy", programs, func(ctx context.Context, shared *harness.Example) error {
		e := &example{
			Example:   shared,
			servers:   map[string]*harness.Process{},
			addrs:     map[string]string{},
			keyCounts: map[string]int{},
		}
		defer e.stop()
		return harness.Steps(ctx, e.StartLB, e.start, e.move, e.die, e.leave)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	cache, store string // addresses of the pools of memcached and redis
	servers      map[string]*harness.Process
	addrs        map[string]string
	keyCounts    map[string]int // number of keys on each memcached, by member
}

// stop ends gossip-lbsync, and the nutcracker that it started.
func (e *example) stop() {
	for _, p := range e.Processes() {
		if p.Name == "gossip-lbsync" {
			p.Stop()
		}
	}

	text, err := os.ReadFile(e.Path("nutcracker.pid"))
	if err != nil {
		return // not started
	}
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		if p, err := os.FindProcess(pid); err == nil {
			_ = p.Signal(syscall.SIGTERM) // it may have ended
		}
	}
}

// start starts three memcached and two redis servers with an agent each, and gossip-lbsync, which starts
// nutcracker. It fills both pools, and notes how many keys each memcached has got.
func (e *example) start(ctx context.Context) error {
	var addrs [3]string
	for i := range addrs {
		var err error
		if addrs[i], err = loopback.FreeAddr("127.0.0.1"); err != nil {
			return err
		}
	}
	e.cache = addrs[0]
	e.store = addrs[1]
	stats := addrs[2]

	replace := map[string]string{
		"127.0.0.1:22121": e.cache,
		"127.0.0.1:22122": e.store,
		"127.0.0.1:22222": stats,
		"-s 22222":        fmt.Sprintf("-s %d", harness.Port(stats)),
		"127.0.0.1:7373":  e.LB.RPC,
	}
	if err := e.Unpack(files, replace); err != nil {
		return err
	}

	for _, name := range []string{"cache-1", "cache-2", "cache-3", "store-1", "store-2"} {
		if err := e.startServer(ctx, name); err != nil {
			return err
		}
		service, _, _ := strings.Cut(name, "-")
		if err := e.Join(ctx, name, fmt.Sprintf("-tag=svc:%s=%d", service, harness.Port(e.addrs[name]))); err != nil {
			return err
		}
	}
	if err := e.Follow(ctx, "lbsync.hcl"); err != nil {
		return err
	}

	if err := e.fill(ctx); err != nil {
		return err
	}
	for _, name := range []string{"cache-1", "cache-2", "cache-3"} {
		var err error
		if e.keyCounts[name], err = cached(e.addrs[name]); err != nil {
			return err
		}
	}
	e.Say("%d keys are in each pool; cache-1 holds %d, cache-2 %d, cache-3 %d.",
		keys, e.keyCounts["cache-1"], e.keyCounts["cache-2"], e.keyCounts["cache-3"])
	return nil
}

// startServer starts a memcached or redis, by its name, at a free address.
func (e *example) startServer(ctx context.Context, name string) error {
	addr, err := loopback.FreeAddr("127.0.0.1")
	if err != nil {
		return err
	}

	port := strconv.Itoa(harness.Port(addr))
	argv := []string{"memcached", "-l", "127.0.0.1", "-p", port, "-U", "0", "-m", "8", "-t", "1", "-u", "nobody"}
	if strings.HasPrefix(name, "store") {
		argv = []string{"redis-server", "--bind", "127.0.0.1", "--port", port, "--save", ""}
	}
	program, err := harness.LookPath(argv[0])
	if err != nil {
		return err
	}

	e.addrs[name] = addr
	if e.servers[name], err = e.Start(name+"-"+port, program, argv[1:]...); err != nil {
		return err
	}
	return harness.Eventually(ctx, func() error { return checkPort(addr) })
}

// fill puts all keys into both pools.
func (e *example) fill(ctx context.Context) error {
	return harness.Eventually(ctx, func() error { return errors.Join(fillCache(e.cache), fillStore(e.store)) })
}

// move restarts a memcached at another address, and changes the tag of its agent.
func (e *example) move(ctx context.Context) error {
	e.Say("\ncache-2 moves to another port.")
	before := e.restarts()
	old := e.servers["cache-2"]
	if err := e.startServer(ctx, "cache-2"); err != nil {
		return err
	}
	tag := fmt.Sprintf("svc:cache=%d", harness.Port(e.addrs["cache-2"]))
	if _, err := e.Agents["cache-2"].Must(ctx, "tags", "-set", tag); err != nil {
		return err
	}
	if err := e.waitForListing(ctx, e.addrs["cache-2"], true); err != nil {
		return err
	}
	if err := e.waitForKeys(ctx, keys-e.keyCounts["cache-2"]); err != nil {
		return err
	}
	old.Stop()
	e.Say("Restarts: %d.", e.restarts()-before)
	return e.fill(ctx)
}

// die kills a memcached and a redis with their agents. That must not restart nutcracker.
func (e *example) die(ctx context.Context) error {
	e.Say("\ncache-3 and store-2 die.")
	before := e.restarts()
	for _, name := range []string{"cache-3", "store-2"} {
		e.servers[name].Kill()
		e.Agents[name].Kill()
	}
	for _, name := range []string{"cache-3", "store-2"} {
		if err := e.LB.Sees(ctx, name, "failed"); err != nil {
			return err
		}
	}

	if err := e.waitForKeys(ctx, keys-e.keyCounts["cache-3"]); err != nil {
		return err
	}
	if n := e.restarts() - before; n > 0 {
		return fmt.Errorf("%d restarts because of servers that failed", n)
	}
	e.Say("They stay in their rings. Restarts: 0.")
	return nil
}

// leave lets a member leave.
func (e *example) leave(ctx context.Context) error {
	e.Say("\n$ gossip leave    # on cache-1")
	before := e.restarts()
	if _, err := e.Agents["cache-1"].Must(ctx, "leave"); err != nil {
		return err
	}
	if err := e.waitForListing(ctx, e.addrs["cache-1"], false); err != nil {
		return err
	}
	if err := e.waitForKeys(ctx, e.keyCounts["cache-2"]); err != nil {
		return err
	}
	e.Say("Restarts: %d.", e.restarts()-before)
	return nil
}

// waitForKeys waits until the pool of memcached has this number of keys.
func (e *example) waitForKeys(ctx context.Context, want int) error {
	err := harness.Eventually(ctx, func() error {
		n, err := cached(e.cache)
		if err == nil && n != want {
			err = fmt.Errorf("found %d keys; want %d", n, want)
		}
		return err
	})
	if err == nil {
		e.Say("%d of %d keys are found in the pool of memcached: all keys of the other servers.", want, keys)
	}
	return err
}

// waitForListing waits until an address is in nutcracker's file or, if want is false, is not. Then
// it waits until nutcracker has loaded that file.
func (e *example) waitForListing(ctx context.Context, addr string, want bool) error {
	err := harness.Eventually(ctx, func() error {
		text, err := os.ReadFile(e.Path("pools.yml"))
		if err == nil && strings.Contains(string(text), addr) != want {
			err = fmt.Errorf("%s is among the servers: %t, not yet %t", addr, !want, want)
		}
		return err
	})
	if err != nil {
		return err
	}
	return e.InSync(ctx, "lbsync.hcl")
}

// restarts returns how often nutcracker has restarted.
func (e *example) restarts() int {
	text, err := os.ReadFile(e.Path("restarts"))
	if err != nil {
		return 0 // there was none yet
	}
	return strings.Count(string(text), "\n")
}
