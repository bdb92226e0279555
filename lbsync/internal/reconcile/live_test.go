package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapters"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// fakeSource is a view of the members that the test sets.
type fakeSource struct {
	mu      sync.Mutex
	view    client.View
	changed chan struct{}
}

func newSource() *fakeSource { return &fakeSource{changed: make(chan struct{})} }

func (s *fakeSource) Watch() (client.View, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view, s.changed
}

func (s *fakeSource) set(change func(v *client.View)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.view)
	s.view.Rev++
	close(s.changed)
	s.changed = make(chan struct{})
}

// members sets the members, with a connection that is an hour old.
func (s *fakeSource) members(members ...api.Member) {
	s.set(func(v *client.View) {
		self := api.Member{Name: "lb", Addr: net.IPv4(10, 9, 9, 9), Status: "alive"}
		v.Members, v.Connected, v.Since, v.Updated = append(slices.Clone(members), self), true, time.Now().Add(-time.Hour), time.Now()
	})
}

func member(name, addr, status string) api.Member {
	host, port, _ := net.SplitHostPort(addr)
	return api.Member{Name: name, Addr: net.ParseIP(host), Status: status, Tags: map[string]string{"role": "web", "port": port}}
}

// startLoop runs a loop with the configuration until the test ends.
func startLoop(t testing.TB, src reconcile.Source, dir, text string) *config.Config {
	t.Helper()
	cfg, _ := runLoop(t, src, dir, text)
	return cfg
}

// runLoop is startLoop that also returns the loop.
func runLoop(t testing.TB, src reconcile.Source, dir, text string) (*config.Config, *reconcile.Loop) {
	t.Helper()
	path := lbtest.Write(t, dir, "lbsync.hcl", text)
	cfg, err := config.Load(path)
	if err == nil {
		cfg, err = record.Expand(cfg)
	}
	if err != nil {
		t.Fatal(err)
	}
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	var targets []reconcile.Updater
	for _, tc := range cfg.Targets {
		driver, err := adapters.New(tc, store.Memory(tc.ID()))
		if err != nil {
			t.Fatal(err)
		}
		targets = append(targets, apply.New(tc, driver, store))
	}
	o := reconcile.Options{Config: cfg, Source: src, Store: store, Targets: targets}
	if _, measures := t.(*testing.B); !measures { // a log would split the line of the result
		o.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	if cfg.Rules().Any() {
		o.Finder = reconcile.NewFinder(cfg, src, store, o.Log)
	}
	loop, err := reconcile.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { loop.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return cfg, loop
}

const head = `
state_dir = "state"
source "gossip" { settle = "0s" }
service "web" {
  endpoint { allow_loopback = true }
  wait {
    add   = "50ms"
    leave = "20ms"
    fail  = "50ms"
  }
  guard {
    max_removal  = "100%"
    failed_grace = "0s"
  }
  drain { timeout = "0s" }
}
`

const haproxyTarget = `
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file {
    dest  = "web.cfg"
    adopt = true
  }
  reload {
    master       = "master.sock"
    min_interval = "100ms"
  }
  backend "web" {
    service = "web"
    options = "check inter 100ms rise 1 fall 2"
  }
}
`

const nginxTarget = `
target "nginx" "www" {
  config = "nginx.conf"
  file {
    dest  = "web.conf"
    adopt = true
  }
  reload {
    pid_file     = "pid"
    min_interval = "100ms"
  }
  upstream "web" {
    service = "web"
    options = "max_fails=1 fail_timeout=1s"
  }
}
`

// lines returns how many server lines the file has.
func lines(path string) int {
	data, _ := os.ReadFile(path) // none in a file that cannot be read
	n := 0
	for line := range strings.Lines(string(data)) {
		if strings.HasPrefix(line, "    server ") {
			n++
		}
	}
	return n
}

// loaded reports whether the state directory records the present file as loaded.
func loaded(t *testing.T, cfg *config.Config, servers int) error {
	t.Helper()
	tc := cfg.Targets[0]
	if n := lines(tc.Files[0].Dest); n != servers {
		return fmt.Errorf("%d servers in the file, want %d", n, servers)
	}
	rec, err := record.Peek(cfg.StateDir).Target(tc.ID())
	if err != nil {
		return err
	}
	if len(rec.Written) != 1 || rec.Loaded != rec.Written[0] {
		return fmt.Errorf("not in sync: %+v", rec)
	}
	return nil
}

// TestHAProxyUnderLoad: members join and leave a real HAProxy under load, by reloads and over the
// Runtime API; not one request is lost.
func TestHAProxyUnderLoad(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"reloads": haproxyTarget,
		"runtime": strings.Replace(haproxyTarget, "  reload {", "  runtime { socket = \"admin.sock\" }\n  reload {", 1),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			haproxyUnderLoad(t, text, name == "runtime")
		})
	}
}

func haproxyUnderLoad(t *testing.T, text string, runtime bool) {
	t.Helper()
	b := lbtest.HAProxy(t)
	webs := map[string]*httptest.Server{}
	for _, name := range []string{"a", "b", "c"} {
		webs[name] = lbtest.Web(t, name)
	}
	at := func(name, status string) api.Member { return member(name, webs[name].Listener.Addr().String(), status) }
	src := newSource()
	cfg := startLoop(t, src, b.Dir, head+text)
	src.members(at("a", "alive"), at("b", "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
	lbtest.Eventually(t, func() error { _, err := b.Get(); return err })

	instance := recorded(t, cfg)
	load := lbtest.StartLoad(t, b.Addr)
	for range 3 {
		src.members(at("a", "alive"), at("b", "alive"), at("c", "alive"))
		lbtest.Eventually(t, func() error { return loaded(t, cfg, 3) })
		enough(t, load, 200)
		src.members(at("a", "alive"), at("b", "leaving"), at("c", "alive"))
		lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
		enough(t, load, 200)
	}
	webs["b"].Close() // gracefully: what runs is finished
	enough(t, load, 200)
	if now := recorded(t, cfg); runtime && now != instance {
		t.Errorf("reloaded: %s became %s", instance, now)
	}
	err := load.Stop()
	t.Logf("%d requests, %d failed", load.OK.Load(), load.Failed.Load())
	if load.Failed.Load() > 0 {
		t.Errorf("%d of %d requests failed, the first with: %v", load.Failed.Load(), load.OK.Load()+load.Failed.Load(), err)
	}
}

// recorded returns the recorded process of the load balancer.
func recorded(t *testing.T, cfg *config.Config) string {
	t.Helper()
	rec, err := record.Peek(cfg.StateDir).Target(cfg.Targets[0].ID())
	if err != nil {
		t.Fatal(err)
	}
	return rec.Instance
}

// enough waits until n more requests were answered.
func enough(t *testing.T, load *lbtest.Load, n int64) {
	t.Helper()
	want := load.OK.Load() + n
	lbtest.Eventually(t, func() error {
		if got := load.OK.Load(); got < want {
			return fmt.Errorf("%d requests, want %d", got, want)
		}
		return nil
	})
}

// TestHAProxyMemberDies: the health check of HAProxy stops the traffic first. The server is removed
// when gossip reports the failure.
func TestHAProxyMemberDies(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	one, two := lbtest.Web(t, "a"), lbtest.Web(t, "b")
	a, bb := one.Listener.Addr().String(), two.Listener.Addr().String()
	src := newSource()
	cfg := startLoop(t, src, b.Dir, head+haproxyTarget)
	src.members(member("a", a, "alive"), member("b", bb, "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })

	two.Close() // and the agent has not noticed
	lbtest.Eventually(t, func() error {
		for range 10 {
			if got, err := b.Get(); err != nil || got != "a" {
				return errors.Join(fmt.Errorf("got %q", got), err)
			}
		}
		return nil
	})
	if err := loaded(t, cfg, 2); err != nil {
		t.Error(err)
	}
	src.members(member("a", a, "alive"), member("b", bb, "failed"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 1) })

	// Gossip reports the last one as failed, too. It stays until there is another server.
	src.members(member("a", a, "failed"))
	src.members(member("c", "127.0.0.1:1", "alive"), member("a", a, "failed"))
	lbtest.Eventually(t, func() error {
		if text := readFile(t, b.Dest); !strings.Contains(text, "server c 127.0.0.1:1 ") || strings.Contains(text, "server a ") {
			return errors.New(text)
		}
		return nil
	})
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestBalancerStartsLater: the file is updated before the load balancer runs.
func TestBalancerStartsLater(t *testing.T) {
	t.Parallel()
	lbtest.Program(t, "haproxy")
	dir := t.TempDir()
	lbtest.Write(t, dir, "haproxy.cfg", "defaults\n    timeout connect 1s\n    timeout client 1s\n    timeout server 1s\nfrontend f\n    bind "+lbtest.FreeAddr(t, "127.0.0.1")+"\n    default_backend web\n")
	src := newSource()
	startLoop(t, src, dir, head+haproxyTarget)
	src.members(member("a", "127.0.0.1:1", "alive"))
	lbtest.Eventually(t, func() error {
		if n := lines(filepath.Join(dir, "web.cfg")); n != 1 {
			return fmt.Errorf("%d servers", n)
		}
		return nil
	})
}

// TestForeignHands: another program reloads HAProxy, changes a weight, and kills it. The loop
// detects each change without an event, and reverts it without a reload, because the file is still
// correct.
func TestForeignHands(t *testing.T) {
	t.Parallel()
	b := lbtest.HAProxy(t)
	src := newSource()
	text := strings.Replace(haproxyTarget, "  reload {", "  runtime { socket = \"admin.sock\" }\n  reload {", 1)
	cfg := startLoop(t, src, b.Dir, strings.Replace(head, `{ settle = "0s" }`, "{\n  settle = \"0s\"\n  resync = \"1s\"\n}", 1)+text)
	var members []api.Member
	for _, name := range []string{"a", "b"} {
		members = append(members, member(name, lbtest.Web(t, name).Listener.Addr().String(), "alive"))
		src.members(members...) // b comes at run time
		lbtest.Eventually(t, func() error { return loaded(t, cfg, len(members)) })
	}
	runtime := cli.New(b.Admin, 10*time.Second)
	// right waits until the recorded HAProxy process has both servers in the correct state.
	right := func(not string) (instance string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			replies, err := runtime.Query(context.Background(), cli.ShowInfo(), cli.ShowState("web"))
			if err != nil {
				return err
			}
			info, err := cli.ParseInfo(replies[0])
			if err != nil {
				return err
			}
			states, err := cli.ParseServersState(replies[1])
			if err != nil {
				return err
			}
			if instance = info.Instance; instance == not || recorded(t, cfg) != instance {
				return fmt.Errorf("%s runs, %s is on record", instance, recorded(t, cfg))
			}
			for _, s := range states {
				if s.Weight != 100 || s.InMaint() {
					return fmt.Errorf("%+v", s)
				}
			}
			if len(states) != 2 {
				return fmt.Errorf("%d servers", len(states))
			}
			return nil
		})
		return instance
	}
	reloads := func() int { return strings.Count(b.Output(), "Reloading HAProxy") }
	first := right("")
	before := reloads()

	if err := runtime.Change(context.Background(), cli.On("set server", cli.Ref{Backend: "web", Server: "a"}, "weight", "7"),
		cli.On("set server", cli.Ref{Backend: "web", Server: "b"}, "state", "maint")); err != nil {
		t.Fatal(err)
	}
	right("")
	if err := exec.Command("kill", "-USR2", strconv.Itoa(b.Pid)).Run(); err != nil {
		t.Fatal(err)
	}
	second := right(first)
	if n := reloads() - before; n != 1 {
		t.Errorf("%d reloads beside the foreign one", n-1)
	}

	pid, _, _ := strings.Cut(second, "@")
	worker, err := strconv.Atoi(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := lbtest.Kill(worker); err != nil {
		t.Fatal(err)
	}
	<-b.Done() // the master goes with it
	b.Process = lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", b.Socket, "-p", b.PIDFile, "-f", b.Main, "-f", b.Dest)
	right(second)
	if n := reloads(); n != 0 {
		t.Errorf("%d reloads after a restart", n)
	}
}

// TestNginx: with a real nginx, members join and leave, and some files are rejected. No request on
// a new connection fails.
func TestNginx(t *testing.T) {
	t.Parallel()
	b := lbtest.Nginx(t)
	one, two := lbtest.Web(t, "a"), lbtest.Web(t, "b")
	a, bb := one.Listener.Addr().String(), two.Listener.Addr().String()
	src := newSource()
	cfg := startLoop(t, src, b.Dir, head+strings.Replace(nginxTarget, "  file", "  precheck = \"wrapper\" # which does not see the main file\n  file", 1))
	src.members(member("a", a, "alive"))
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 1) })
	for i := range 3 {
		src.members(member("a", a, "alive"), member("b", bb, "alive"))
		lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
		for j := range 20 {
			if _, err := b.Get(); err != nil {
				t.Errorf("round %d, request %d: %v", i, j, err)
			}
		}
		src.members(member("a", a, "alive"), member("b", bb, "left"))
		lbtest.Eventually(t, func() error { return loaded(t, cfg, 1) })
	}
	// If nginx rejects its whole configuration, the old file is restored at once.
	before := readFile(t, b.Dest)
	main := readFile(t, b.Main)
	lbtest.Write(t, b.Dir, "nginx.conf", main+"nonsense;\n")
	src.members(member("a", a, "alive"), member("b", bb, "alive"))
	lbtest.Eventually(t, func() error {
		rec, err := record.Peek(cfg.StateDir).Target("nginx/www")
		if err != nil || len(rec.Written) != 2 || readFile(t, b.Dest) != before {
			return errors.Join(fmt.Errorf("recorded is %+v", rec), err)
		}
		return nil
	})
	lbtest.Write(t, b.Dir, "nginx.conf", main)
	lbtest.Eventually(t, func() error { return loaded(t, cfg, 2) })
}
