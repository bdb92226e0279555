package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// statusOf sends a target byte for byte, which Go's client does not.
func (s routeSite) statusOf(host, target string) int {
	s.Helper()
	conn, err := net.Dial("tcp", s.plain)
	s.check(err)
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", target, host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	s.check(err)
	return resp.StatusCode
}

func TestNoPathLeavesItsRoute(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.must("api -host plain.example.com")
	s.mustRoutes("-domain example.com")

	// Lines of the user neither skip the rule, nor cause a warning, which this HAProxy would not accept.
	const first = `"retries 3",`
	text := s.read(s.config)
	at := strings.LastIndex(text, first)
	lbtest.Write(t, s.etc, "lbsync.hcl", text[:at]+`"tcp-request content accept", "http-request allow", `+text[at:])
	s.runDaemon()

	worker := s.worker()
	s.add("shop", "route=shop.example.com/api")
	s.routes("shop.example.com/api/", "shop")
	if s.worker() != worker {
		t.Error("the new route has needed a reload")
	}

	for _, target := range []string{
		"/api/../internal", "/api/..", "/api/..?a", "/api/a/../../internal", "http://shop.example.com/api/../internal",
		"/api/%2e%2e/internal", "/api/%2E./internal", "/api/.%2e/internal", "/api/..%2finternal", "/api/a%2F..%2F..%2Finternal",
		"/api/..;/internal", "/api/..;a=b/internal", "/api/..%3B/internal",
		`/api/..\internal`, `/api/a\..\..\internal`, "/api/..%5cinternal", "/api/a%5C..%5C..",
	} {
		if got := s.statusOf("shop.example.com", target); got != http.StatusBadRequest {
			t.Errorf("%s gets %d", target, got)
		}
	}
	for _, target := range []string{
		"/api/v1..v2", "/api/a%2Fb", "/api/.well-known/a", "/api/?next=/../a", "/api/..a", "/api/a../b", "/api/.../a", "/api/./a",
	} {
		if got := s.statusOf("shop.example.com", target); got != http.StatusOK {
			t.Errorf("%s gets %d", target, got)
		}
	}
	if got := s.statusOf("plain.example.com", "/a/../b"); got != http.StatusOK {
		t.Errorf("a name of -host gets %d", got)
	}
}

// The rule is that of the guide, for a name whose other paths follow a tag.
func TestPathRuleHidesNoRoute(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.add("shop", "route=shop.example.com")
	s.mustRoutes("-domain example.com")
	rule := regexp.MustCompile(`rule='(.*)'`).FindStringSubmatch(readPage(t, "guide/deploy/daily.md"))[1]
	s.editMain(`(?m)^ *use_backend %`, "    "+rule+"\n$0")
	s.loadEdits("haproxy")
	s.runDaemon()
	s.routes("shop.example.com/", "shop", "shop.example.com/api/a", "api")

	cfg, err := config.Load(s.config)
	s.check(err)
	if names := setup.HostNames(t.Context(), cfg.Targets[0]); slices.Contains(names, "shop.example.com") {
		t.Errorf("-host is said to have given away %q", names)
	}
	s.prints("gets traffic from service shop: for route shop.example.com", "why", "shop", "init-1")
	s.unchanged(exitError, "shop gets the requests for shop.example.com because of its tag", s.try("web -host shop.example.com"))
}

func TestRoutesShowNoStatistics(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	s.editMain(`(?m)^defaults\n`, "$0    stats uri /\n")
	s.unchanged(exitError, "statistics page", s.tryRoutes("-domain example.com"))

	s.editMain(`stats uri /\n`, "stats uri /stats\n    stats auth admin:secret\n")
	s.add("shop", "route=shop.example.com")
	s.mustRoutes("-domain example.com")
	s.runDaemon()
	s.routes("shop.example.com/", "shop", "shop.example.com/stats", "401")
}
