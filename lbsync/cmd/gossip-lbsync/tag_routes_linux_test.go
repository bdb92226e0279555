package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestTagRoutesFollowTheRules(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.start()
	s.routes("shop.example.com/", "web")
	worker := s.worker()

	s.add("shop", "route=Shop.example.com")
	s.add("cart", "urlprefix-shop.example.com/cart/", "route=/cart")
	s.add("cart+private")
	s.add("cart+v2", "route=shop.example.com/cart/v2")
	s.routes("shop.example.com/cart", "cart") // the first spelling names the service
	s.add("Cart", "route=shop.example.com/Cart")
	s.add("admin", "route=admin.example.com", "urlprefix-admin.example.com/secret allow=10.0.0.0/8")
	s.add("stray", "route=a.b.example.com", "route=example.org", "route=shop.example.com/.git", "route=shop.example.com/a%2fb")
	s.routes("shop.example.com/", "shop", "SHOP.example.com.:80/x", "shop", "shop.example.com/cartx", "shop",
		"shop.example.com/cart?a=/v2", "cart", "example.com/cart", "cart", "shop.example.com/Cart", "Cart",
		"shop.example.com/cart/v2/x", "cart+v2", "shop.example.com/.git", "shop",
		"example.com/", "web", "admin.example.com/", "web", "a.b.example.com/", "web", "example.org/", "web")
	for range 10 { // the backend has only the instance with the tag
		if got := s.answer("shop.example.com/cart/x"); got != "cart" {
			t.Fatalf("got %q", got)
		}
	}
	for request, never := range map[string]string{
		"GET / HTTP/1.0\r\nHost: example.com/cart":     "cart",
		"OPTIONS * HTTP/1.0\r\nHost: shop.example.com": "web",
	} {
		conn, err := net.Dial("tcp", s.plain)
		s.check(err)
		fmt.Fprint(conn, request+"\r\n\r\n")
		if reply, _ := io.ReadAll(conn); len(reply) == 0 || strings.HasSuffix(string(reply), never) {
			t.Errorf("%q gets %q", request, reply)
		}
		conn.Close()
	}

	s.reports(api.LevelWarn, "balancer-route-refused", "options are not supported")
	s.prints("route shop.example.com/cart  owned by cart, backend routes:", "status")
	s.prints("service cart@shop.example.com/cart  1 servers", "status")
	s.prints("one label below", "why", "stray", "init-1")
	s.prints("gets traffic from service shop: for route shop.example.com", "why", "shop", "init-1")
	lbtest.Eventually(t, func() error { // for gossip why, and gossip status
		why, err := s.client.Requests(t.Context(), api.RequestsRequest{Service: "shop"})
		s.check(err)
		status, err := s.client.Doctor(t.Context(), api.DoctorRequest{Node: "init-1"})
		s.check(err)
		if !slices.Equal(why.Routes, []string{"shop.example.com"}) || len(status.Routes) != 5 {
			return fmt.Errorf("the agent has the routes %v, and %v", why.Routes, status.Routes)
		}
		return nil
	})
	if s.worker() != worker {
		t.Error("HAProxy was reloaded")
	}
}

func TestTagRoutesHaveOneOwner(t *testing.T) {
	t.Parallel()
	const name = "shop.example.com/api"
	s := newRouteSite(t)
	s.add("shop", "route=shop.example.com")
	s.add("one", "route=disputed.example.com")
	s.add("two", "route=disputed.example.com")
	old := s.add("old", "route="+name)
	s.start()
	s.reports(api.LevelFault, "balancer-route-conflict", "one and two")
	s.routes(name, "old", "disputed.example.com", "web")
	if s.owner(name) != "old" || s.owner("disputed.example.com") != "" {
		t.Fatalf("the owners are %q and %q", s.owner(name), s.owner("disputed.example.com"))
	}

	// A rival gets nothing, until an operator moves the route. That loses no request.
	stop := s.only(name, "old")
	next := s.add("new", "route="+name)
	s.reports(api.LevelWarn, "balancer-route-taken", "belongs to old")
	s.prints("the route belongs to old", "why", "new@"+name, "init-1")
	s.prints("init-1               active", "status")
	stop()
	stop = s.only(name, "old", "new")
	s.give(name, "new")
	s.routes(name, "new")
	stop()

	// Without a working instance of the owner, neither the rival nor the shorter route gets requests.
	stop = s.only(name, "new", "503")
	next.Check = map[string]any{"ttl": "1h", "status": "critical"}
	register(t, s.client, next)
	s.routes(name, "503")
	s.reports(api.LevelFault, "balancer-route-no-instance", "its owner new")
	stop()
	stop = s.only(name, "503")
	s.give(name, "nobody")
	s.reports(api.LevelFault, "balancer-route-no-instance", "its owner nobody")
	s.give(name, "no name")
	s.reports(api.LevelFault, "balancer-route-no-instance", "not the name of a service")
	stop()

	// The port of the last instance still answers, as if another program had it.
	s.give(name, "old")
	s.routes(name, "old")
	s.check(s.client.ServiceDeregister(t.Context(), next.ID))
	s.check(s.client.ServiceDeregister(t.Context(), old.ID))
	s.routes(name, "503")

	s.give(name, "")
	s.routes(name, "shop")
	agenttest.Poll(t, "no trace of the route", func() bool {
		return len(s.records("service-old@*"))+len(s.records("service-new@*")) == 0 && !strings.Contains(s.metrics(), "@"+name)
	}, s.metrics)
	if !strings.Contains(s.metrics(), `service="shop@shop.example.com"`) || len(s.records("service-shop@*")) != 1 {
		t.Errorf("the other route lacks its record or metrics:\n%s", s.metrics())
	}
}

func TestOnlyBrokenRoutesAreLogged(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.must("web")
	daemon := program(t, "run", "-config", s.config)
	s.prints("target haproxy/edge  in sync", "status")
	s.mustRoutes("-domain example.com")
	for _, name := range []string{"shop", "cart"} {
		s.add(name, "route=/"+name)
		s.routes("example.com/"+name, name)
	}
	if log := daemon.Output(); strings.Contains(log, "outage") || strings.Contains(log, "no routes or services") {
		t.Errorf("the log has a false alarm:\n%s", log)
	}

	closed := portOf(lbtest.FreeAddr(t, "127.0.0.1"))
	register(t, s.client, instance{Name: "closed", Port: closed, Tags: []string{"route=/closed"}})
	s.reports(api.LevelFault, api.CodeNoServer, "closed")
	agenttest.Poll(t, "an outage in the log", func() bool {
		return strings.Contains(daemon.Output(), "outage: clients get errors")
	}, daemon.Output)
}

func TestTagRoutesWaitForTheirEntry(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.start()
	s.check(s.client.KVFreeze(t.Context(), true, "test"))
	s.add("shop", "route=shop.example.com")
	s.reports(api.LevelFault, "balancer-route-unwritten", "shop.example.com")
	s.routes("shop.example.com", "web")
	s.check(s.client.KVFreeze(t.Context(), false, ""))
	s.routes("shop.example.com", "shop")

	// A move to a service that is registered at the same time waits for its health check.
	stop := s.only("shop.example.com", "shop", "next")
	shop := s.add("next", "route=shop.example.com")
	s.give("shop.example.com", "next")
	s.routes("shop.example.com", "next")
	stop()

	shop.Tags = nil // the last instance loses its tag
	register(t, s.client, shop)
	s.routes("shop.example.com", "503")
}

func TestTagRoutesShareThePortWithHosts(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	wildcard, wildcardKey := s.certificate("*.example.com", "example.com")
	apex, apexKey := s.certificate("example.com")
	other, otherKey := s.certificate("example.org")
	s.add("thief", "route=before.example.com", "route=after.example.com/x", "route=free.example.com", "route=/x")

	s.must("api -host before.example.com")
	s.unchanged(exitError, "not valid for", s.tryRoutes("-domain example.com -cert "+lbtest.Write(t, s.run, "other.pem", other+otherKey)))
	s.mustRoutes("-domain example.com -cert " + lbtest.Write(t, s.run, "wildcard.pem", wildcard+wildcardKey))
	s.runDaemon()
	s.gets("200 thief", clientIP, "https://example.com/x")
	s.unchanged(exitError, "thief gets the requests for after.example.com/x", s.try("web -host after.example.com"))
	s.must("web -host after.example.com -take-over")
	s.unchanged(exitOK, "Nothing to change", s.try("web -host after.example.com"))
	s.must("web -host unclaimed.example.com")
	s.must("web -take-over -host example.com -cert " + lbtest.Write(t, s.run, "apex.pem", apex+apexKey))
	s.unchanged(exitError, "all routes redirect", s.tryRoutes("-domain example.org"))
	s.mustRoutes("-domain example.org -cert " + s.path("other.pem"))
	s.add("org", "route=example.org")

	s.gets("200 org", clientIP, "https://example.org/")
	s.gets("200 thief", clientIP, "https://free.example.com/")
	s.gets("308 https://free.example.com/a?b", clientIP, "http://free.example.com/a?b")
	s.gets("200 web", clientIP, "https://example.com/x")
	s.routes("before.example.com/", "api", "after.example.com/x", "web", "unknown.example.com/", "404")
	for host, names := range map[string]int{"example.com": 1, "free.example.com": 2} {
		conn, err := tls.Dial("tcp", s.secure, &tls.Config{ServerName: host, InsecureSkipVerify: true})
		s.check(err)
		if got := conn.ConnectionState().PeerCertificates[0].DNSNames; len(got) != names {
			t.Errorf("%s gets the certificate for %q", host, got)
		}
		conn.Close()
	}

	lbtest.Eventually(t, func() error {
		why, err := s.client.Requests(t.Context(), api.RequestsRequest{Service: "thief"})
		s.check(err)
		if !slices.Equal(why.Routes, []string{"free.example.com"}) {
			return fmt.Errorf("gossip why shows the routes %v", why.Routes)
		}
		return nil
	})

	// The computed rule is no use of another backend.
	s.must("api -remove")
	if strings.Contains(s.read(s.generated("")), "backend api") {
		t.Error("the backend api has stayed")
	}
	s.mustRoutes("-remove")
	s.routes("after.example.com/x", "web", "free.example.com/", "404")
	if exists(s.generated(".map")) || strings.Contains(s.read(s.generated("")), "routes") || len(s.records("*@*"))+len(s.records("found*")) > 0 {
		t.Errorf("routes have stayed in %q, %q", s.records("*"), s.read(s.generated("")))
	}
}

func TestInitWritesAndRemovesRoutes(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	lbtest.Write(t, s.etc, "lbsync.hcl", strings.TrimSuffix(s.read(s.config), loopbackRoutes))
	main := s.etc + "/haproxy.cfg"
	configBefore, mainBefore := s.read(s.config), s.read(main)
	for line, want := range map[string]string{
		"": "requires -domain", "-domain *.a.b": "wildcard", "-domain a.b -host c.d": "omit", "-domain a.b -remove": "omit -domain",
	} {
		s.unchanged(exitError, want, s.tryRoutes(line))
	}

	s.mustRoutes("-domain Example.com.")
	if text := s.read(s.config); !strings.Contains(text, `routes = ["example.com"]`) || strings.Contains(text, "failover") {
		t.Errorf("the configuration is %s", text)
	}
	s.routes("shop.example.com/", "404")
	if r := s.lbsync("check"); r.code != exitOK || strings.Contains(r.stderr, "routes:") {
		t.Errorf("got %+v", r)
	}

	s.mustRoutes("-remove")
	if s.read(s.config) != configBefore || s.read(main) != mainBefore || exists(s.generated(".map")) || strings.Contains(s.read(s.generated("")), "backend") {
		t.Errorf("the files are %q", s.files())
	}
}

// churn adds a route of a new service after the other, until stop is called.
func (s routeSite) churn() (stop func() (added int)) {
	port := portOfServer(lbtest.Web(s.T, "new"))
	var stopped atomic.Bool
	var running sync.WaitGroup
	n := 0
	running.Go(func() {
		for tick := time.Tick(500 * time.Millisecond); !stopped.Load(); <-tick {
			n++
			definition := fmt.Sprintf(`{"name":"new-%d","port":%d,"tags":["route=/new/%[1]d"]}`, n, port)
			if _, err := s.client.ServiceRegister(context.Background(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
				s.Error(err)
			}
		}
	})
	stop = func() int {
		stopped.Store(true)
		running.Wait()
		return n
	}
	s.Cleanup(func() { stop() })
	return stop
}

// A new route must neither cut a stream, nor restart drain.timeout.
func TestNewRoutesKeepStreamsAndDrains(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	server := httptest.NewServer(mirror("chat"))
	t.Cleanup(server.Close)
	register(t, s.client, instance{Name: "chat", Port: portOfServer(server), Tags: []string{"route=chat.example.com"}})
	s.start()
	s.gets("200 chat", clientIP, "http://chat.example.com/")
	worker := s.worker()

	conn, err := net.Dial("tcp", s.plain)
	s.check(err)
	defer conn.Close()
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: chat.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n")
	stream := bufio.NewReader(conn)
	if resp, err := http.ReadResponse(stream, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("got %v, %v", resp, err)
	}

	stop := s.churn()
	start := time.Now()
	drain := api.ServiceUpdateRequest{Service: "chat", Action: api.UpdateDrain, BalancerTimeout: time.Minute}
	s.check(s.client.ServiceUpdate(t.Context(), drain, nil, nil))
	if took := time.Since(start); took < 3*time.Second {
		t.Errorf("the drain has not waited for the stream, but ended after %v", took)
	}
	s.routes(fmt.Sprint("example.com/new/", stop()), "new")

	fmt.Fprintln(conn, "ping")
	if got, err := stream.ReadString('\n'); got != "ping\n" || s.worker() != worker {
		t.Errorf("the stream answers %q, %v; the worker was %s, and is %s", got, err, worker, s.worker())
	}
}

func TestUpdatesBehindRoutesLoseNoRequest(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	_, second := s.join("second")
	var restarts [2]atomic.Bool
	for i, c := range []*client.Client{s.client, second} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if restarts[i].Load() || r.URL.Path == "/fail" {
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprint(w, "shop")
		}))
		t.Cleanup(server.Close)
		register(t, c, instance{Name: "shop", Port: portOfServer(server), Tags: []string{"route=shop.example.com", "route=/shop"}})
	}
	s.start()
	s.routes("shop.example.com", "shop", "example.com/shop", "shop")

	stopChurn := s.churn()
	stops := []func(){s.only("shop.example.com", "shop"), s.only("example.com/shop", "shop")}
	for i, c := range []*client.Client{s.client, second} {
		restart := func(context.Context) error {
			restarts[i].Store(true)
			defer restarts[i].Store(false)
			for range 20 {
				if got := s.answer("example.com/shop"); got != "shop" {
					return fmt.Errorf("the drained instance answers %s", got)
				}
			}
			return nil
		}
		s.check(c.ServiceUpdate(t.Context(), api.ServiceUpdateRequest{Service: "shop", MinHealthy: 1, Wait: time.Minute}, restart, nil))
	}
	for _, stop := range stops {
		stop()
	}

	// The failures must still be known after further routes.
	for range 20 {
		s.routes("shop.example.com/fail", "500")
	}
	s.add("last", "route=/last")
	s.routes("example.com/last", "last")
	stopChurn()
	lbtest.Eventually(t, func() error {
		resp, err := second.Requests(t.Context(), api.RequestsRequest{Service: "shop"})
		if err != nil || len(resp.Instances) != 2 || resp.Instances[0].FailedShare == 0 || resp.Instances[1].FailedShare == 0 {
			return fmt.Errorf("got %+v, %w", resp, err)
		}
		return nil
	})
}

func TestSpareBackendsRunOutDuringAMove(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.check(os.MkdirAll(s.path("state"), 0o700))
	lbtest.Write(t, s.path("state"), "found.json", `{"backends": [1, 2], "next": 1}`)
	s.add("old", "route=shop.example.com")
	gone := s.add("gone", "route=shop.example.com")
	s.give("shop.example.com", "old")
	s.start()
	s.routes("shop.example.com", "old")
	s.check(s.client.ServiceDeregister(t.Context(), gone.ID))

	defer s.only("shop.example.com", "old", "new")()
	s.add("new", "route=shop.example.com")
	s.prints("claimed by new, backend routes:3", "status")
	s.give("shop.example.com", "new")
	s.routes("shop.example.com", "new")
	if text := s.read(s.generated("")); strings.Contains(text, "backend routes:2\n") || strings.Count(text, "backend routes:") != 252 {
		t.Errorf("the file is %s", text)
	}
}

func TestTagRoutesSurviveLostState(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.add("b", "route=b.example.com")
	stop := s.start()
	s.routes("b.example.com", "b")
	staleMap := s.read(s.generated(".map"))

	// A new table would give the number of b to a.
	stop()
	s.check(os.RemoveAll(s.path("state")))
	s.add("a", "route=a.example.com")
	stopRequests := s.only("b.example.com", "b")
	stop = s.runDaemon()
	s.routes("a.example.com", "a")
	s.prints("route a.example.com  owned by a, backend routes:251", "status")
	stopRequests()

	// After a kill between the two files, the map names a backend that is gone.
	stop()
	lbtest.Write(t, "", s.generated(".map"), staleMap)
	s.reloadHAProxy()
	s.routes("b.example.com", "503")
	defer s.only("b.example.com", "503", "b")()
	stop = s.runDaemon()
	s.routes("a.example.com", "a", "b.example.com", "b")

	// Without an agent, the saved table stays, and restores a missing map.
	stop()
	agenttest.Stop(t, s.agent)
	s.check(os.Remove(s.generated(".map")))
	stop = s.runDaemon()
	s.reports(api.LevelWarn, "balancer-route-table-waits", "cannot reach the agent")
	if !strings.Contains(s.read(s.generated(".map")), "a.example.com/ routes:251") {
		t.Errorf("the map is %s", s.read(s.generated(".map")))
	}

	// Without both, HAProxy is left alone.
	stop()
	files := s.read(s.generated("")) + s.read(s.generated(".map"))
	s.check(os.RemoveAll(s.path("state")))
	s.launch()
	s.prints("the table of routes was lost", "status")
	s.routes("a.example.com", "a", "b.example.com", "b")
	if s.read(s.generated(""))+s.read(s.generated(".map")) != files {
		t.Error("the files have changed")
	}
}

// HAProxy still has the routes of the lost table, so an update must not take the service for unused.
func TestUpdateWaitsWhileTheTableIsLost(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.add("shop", "route=shop.example.com")
	stop := s.start()
	s.routes("shop.example.com", "shop")
	request := api.ServiceUpdateRequest{Service: "shop", BalancerTimeout: 10 * time.Second}
	s.check(s.client.ServiceUpdate(t.Context(), request, func(context.Context) error { return nil }, nil))

	stop()
	s.check(os.RemoveAll(s.path("state")))
	lbtest.Write(t, "", s.config, regexp.MustCompile(`settle *= ".*"`).ReplaceAllString(s.read(s.config), `settle = "1m"`))
	s.launch()
	s.prints("may be incomplete for 1m", "status")

	request.BalancerTimeout = time.Second
	restart := func(context.Context) error {
		t.Errorf("the update has begun, and its route answers %s", s.answer("shop.example.com"))
		return nil
	}
	if err := s.client.ServiceUpdate(t.Context(), request, restart, nil); err == nil {
		t.Error("the update has succeeded")
	}
}

func TestOnceAppliesTagRoutes(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.mustRoutes("-domain example.com")
	s.add("shop", "route=shop.example.com")
	if r := s.lbsync("diff"); r.code != exitChanges || !strings.Contains(r.stdout, "+shop.example.com/ routes:1") || s.owner("shop.example.com") != "" {
		t.Errorf("got %+v", r)
	}
	if r := s.lbsync("once"); r.code != exitOK || s.owner("shop.example.com") != "shop" {
		t.Errorf("got %+v", r)
	}
	s.routes("shop.example.com", "shop")
	s.prints("owned by shop", "status")
}

// Either the route stays unknown, or one of the entries wins. Both load balancers must agree.
func TestSimultaneousFirstClaims(t *testing.T) {
	t.Parallel()
	left, right := newRouteSite(t), newRouteSite(t)
	second, c := left.join("second")
	lbtest.Write(t, right.etc, "lbsync.hcl", strings.Replace(right.read(right.config), right.agent.RPCAddr(), second.RPCAddr(), 1))
	right.client = c
	left.start()
	right.start()

	var claims sync.WaitGroup
	claims.Go(func() { left.add("a", "route=shop.example.com") })
	claims.Go(func() { right.add("b", "route=shop.example.com") })
	claims.Wait()
	for _, s := range []routeSite{left, right} {
		s.prints("service a@shop.example.com  1 servers", "status")
		s.prints("service b@shop.example.com  1 servers", "status")
	}
	lbtest.Eventually(t, func() error {
		owner := left.owner("shop.example.com")
		got := []string{left.answer("shop.example.com"), right.answer("shop.example.com")}
		if want := cmp.Or(owner, "web"); got[0] != want || got[1] != want || right.owner("shop.example.com") != owner {
			return fmt.Errorf("got %q for the owner %q", got, owner)
		}
		return nil
	})
}

func TestTagRoutesWithACertificateForOneName(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	cert, key := s.certificate("example.com")
	r := s.tryRoutes("-domain example.com -cert " + lbtest.Write(t, s.run, "one.pem", cert+key))()
	for _, want := range []string{"serves routes at https://example.com", "such as route=example.com/api."} {
		if r.code != exitOK || !strings.Contains(r.stdout, want) {
			t.Errorf("got %d, %s, want %q", r.code, r.stdout[max(0, len(r.stdout)-300):]+r.stderr, want)
		}
	}
}
