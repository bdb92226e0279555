package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/route"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// routeSite is an HAProxy with routes for example.com. The service web gets all other requests.
type routeSite struct {
	frontSite
	client  *client.Client
	monitor string
}

// loopbackRoutes is the block of init for instances on this host.
const loopbackRoutes = `service "routes" {
  routes = ["example.com"]
  endpoint { allow_loopback = true }
  guard { failed_grace = "2s" }
  wait { fail = "200ms" }
  drain { timeout = "3s" }
}
`

// newRouteSite returns a site before init.
func newRouteSite(t *testing.T) routeSite {
	t.Helper()
	free := func() string { return lbtest.FreeAddr(t, "127.0.0.1") }
	s := routeSite{frontSite: frontSite{newInitSite(t), "haproxy", free(), free(), free()}, monitor: free()}
	s.client = agenttest.Client(t, s.agent)
	s.startHAProxy("global\n zero-warning\n")
	lbtest.Write(t, s.etc, "lbsync.hcl", fmt.Sprintf("http = %q\n", s.monitor)+s.read(s.config)+loopbackRoutes)
	return s
}

// start sets the routes up, and runs gossip-lbsync until stop is called.
func (s routeSite) start() (stop func()) {
	s.Helper()
	for _, init := range []func() result{s.try("web"), s.tryRoutes("-domain example.com")} {
		if r := init(); r.code != exitOK {
			s.Fatalf("got %+v", r)
		}
	}
	return s.runDaemon()
}

// tryRoutes returns a run of init with -routes.
func (s routeSite) tryRoutes(line string) func() result {
	return func() result {
		args := []string{"init", "haproxy", "-routes", "-listen", s.plain, "-pid-file", s.path("pid")}
		_, opt, err := parse(append(args, strings.Fields(line)...))
		if err != nil {
			s.Fatal(err)
		}
		var out output
		r, host := opt.setup, initHost(invocation{opt: opt, stdout: &out, stderr: io.Discard})
		r.Kind, r.Config, r.Timeout = s.kind, s.config, opt.timeout
		host.TLSPort, host.CertbotPort = portOf(s.secure), portOf(s.certbot)
		if err = r.Check(); err == nil {
			err = setup.Run(s.Context(), r, host)
		}
		if err != nil {
			return result{exitError, out.String(), err.Error()}
		}
		return result{exitOK, out.String(), ""}
	}
}

func (s routeSite) mustRoutes(line string) {
	s.Helper()
	if r := s.tryRoutes(line)(); r.code != exitOK || strings.Contains(r.stdout, "backend routes:250") {
		s.Fatalf("%s: %+v", line, r)
	}
	s.unchanged(exitOK, "Nothing to change", s.tryRoutes(line))
}

// launch starts gossip-lbsync.
func (s routeSite) launch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var log output
	var running sync.WaitGroup
	running.Go(func() { execute(ctx, []string{"run", "-config", s.config}, &log, &log) })
	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(func() {
		stop()
		if s.Failed() {
			s.Log(log.String())
		}
	})
	return stop
}

// runDaemon starts gossip-lbsync, and waits until HAProxy is in sync.
func (s routeSite) runDaemon() (stop func()) {
	s.Helper()
	stop = s.launch()
	s.prints("target haproxy/edge  in sync", "status")
	return stop
}

func (s routeSite) lbsync(args ...string) result {
	return command(s.Context(), append(args, "-config", s.config)...)
}

// prints waits until a command prints a text.
func (s routeSite) prints(want string, args ...string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		if r := s.lbsync(args...); !strings.Contains(r.stdout+r.stderr, want) {
			return fmt.Errorf("%v prints %+v, want %q", args, r, want)
		}
		return nil
	})
}

// reports waits for a problem with a remedy.
func (s routeSite) reports(level api.Level, code, text string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		var status reconcile.Status
		_ = json.Unmarshal([]byte(s.lbsync("status", "-format", "json").stdout), &status)
		if !slices.ContainsFunc(status.Problems, func(p api.BalancerProblem) bool {
			return p.Level == level && p.Code == code && strings.Contains(p.Text, text) && p.Remedy != ""
		}) {
			return fmt.Errorf("the problems are %+v, want %s with %q", status.Problems, code, text)
		}
		return nil
	})
}

// instance is a service definition.
type instance struct {
	Name  string            `json:"name"`
	ID    string            `json:"id,omitempty"`
	Port  uint16            `json:"port"`
	Tags  []string          `json:"tags,omitempty"`
	Meta  map[string]string `json:"meta,omitempty"`
	Check map[string]any    `json:"check,omitempty"`
}

func register(t *testing.T, c *client.Client, i instance) {
	t.Helper()
	definition, _ := json.Marshal(i)
	if _, err := c.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: definition}); err != nil {
		t.Fatal(err)
	}
}

func portOfServer(server *httptest.Server) uint16 { return portOf(server.Listener.Addr().String()) }

// add registers an instance that answers with its ID. The name is the ID up to a plus sign.
func (s routeSite) add(id string, tags ...string) instance {
	s.Helper()
	name, _, _ := strings.Cut(id, "+")
	i := instance{Name: name, ID: strings.ReplaceAll(id, "+", "-"), Port: portOfServer(lbtest.Web(s.T, id)), Tags: tags}
	register(s.T, s.client, i)
	return i
}

func (s routeSite) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// give writes the entry of a route, or deletes it for the owner "".
func (s routeSite) give(name, owner string) {
	s.Helper()
	_, err := s.client.KVWrite(s.Context(), api.KVWrite{Key: route.Prefix + name, Value: []byte(owner), Delete: owner == ""})
	s.check(err)
}

func (s routeSite) owner(name string) string {
	s.Helper()
	e, _, err := s.client.KVGet(s.Context(), route.Prefix+name)
	s.check(err)
	return string(e.Value)
}

// answer returns the body of a response with the status 200, and otherwise the status.
func (s routeSite) answer(hostAndPath string) string {
	resp, err := s.send(clientIP, "http://"+hostAndPath)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Sprint(resp.StatusCode)
	}
	return string(body)
}

// routes waits until each address gets its answer. The arguments are pairs of these.
func (s routeSite) routes(pairs ...string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		for pair := range slices.Chunk(pairs, 2) {
			if got := s.answer(pair[0]); got != pair[1] {
				return fmt.Errorf("%s gets %q, want %q", pair[0], got, pair[1])
			}
		}
		return nil
	})
}

// only sends requests until stop is called, and fails the test for any other answer than those allowed.
func (s routeSite) only(hostAndPath string, allowed ...string) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); !stopped.Load(); <-tick {
			if got := s.answer(hostAndPath); !slices.Contains(allowed, got) {
				s.Errorf("%s gets %q, want one of %q", hostAndPath, got, allowed)
				return
			}
		}
	})
	stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}

// worker identifies the process of HAProxy, which each reload replaces.
func (s routeSite) worker() string {
	s.Helper()
	replies, err := cli.New(s.path("admin"), time.Minute).Query(s.Context(), cli.ShowInfo())
	s.check(err)
	info, err := cli.ParseInfo(replies[0])
	s.check(err)
	return info.Instance
}

// reloadHAProxy makes HAProxy load its files, as a reboot does.
func (s routeSite) reloadHAProxy() {
	s.Helper()
	before := s.worker()
	_, _ = cli.NewMaster(s.path("master"), time.Minute).Do(s.Context(), cli.Reload()) // 2.6 sends no reply
	agenttest.Poll(s.T, "a new worker", func() bool { return s.worker() != before }, s.worker)
}

func (s routeSite) generated(suffix string) string {
	return filepath.Join(s.etc, "conf.d", "lbsync.cfg"+suffix)
}

func (s routeSite) records(pattern string) []string {
	files, _ := filepath.Glob(filepath.Join(s.path("state"), pattern))
	return files
}

func (s routeSite) metrics() string {
	s.Helper()
	resp, err := http.Get("http://" + s.monitor + "/metrics")
	s.check(err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

// join starts another member.
func (s routeSite) join(name string) (*agent.Agent, *client.Client) {
	a := agenttest.Start(s.T, name, func(cfg *agent.Config) { cfg.StartJoin = []string{s.agent.GossipAddr()} })
	agenttest.Poll(s.T, "a complete view", func() bool { return agenttest.Confidence(a).Synced }, func() string { return name })
	return a, agenttest.Client(s.T, a)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
