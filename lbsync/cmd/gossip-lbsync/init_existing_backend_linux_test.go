package main

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// TestReplaceExistingBackend follows load-balancers.md under requests, of which none may fail.
// HAProxy reads a directory, as on RHEL. TestInitRestartsHAProxy has the restart that Debian needs.
func TestReplaceExistingBackend(t *testing.T) {
	t.Parallel()
	program := lbtest.Program(t, "haproxy")
	s := newInitSite(t)
	testFrontend := lbtest.FreeAddr(t, "127.0.0.1")
	page := strings.NewReplacer(
		"bind :80", "bind "+s.old,
		"10.0.0.11:8080", lbtest.Web(t, "fixed").Listener.Addr().String(),
		"127.0.0.1:8001", testFrontend,
	).Replace(readPage(t, "reference/lbsync/load-balancers.md"))
	find := func(pattern string) string {
		t.Helper()
		match := regexp.MustCompile("(?ms)" + pattern).FindStringSubmatch(page)
		if match == nil {
			t.Fatalf("the page has no match for %q", pattern)
		}
		return match[1]
	}

	main := lbtest.Write(t, s.etc, "haproxy.cfg", `defaults
    mode http
    timeout connect 2s
    timeout client 10s
    timeout server 10s
    option idle-close-on-response
`+find("^```haproxy\n(.*?)^```"))
	master := lbtest.Start(t, program, "-W", "-S", s.path("master"), "-p", s.path("pid"), "-f", main, "-f", filepath.Join(s.etc, "conf.d"))
	s.awaitAnswer(s.old)
	load := lbtest.StartLoad(t, s.old)

	// Add the second backend. Clients still get the old one.
	args := strings.Fields(find(`^\$ sudo gossip-lbsync (.*?) -restart$`)) // that option requires systemd
	r := command(t.Context(), append(args, "-config", s.config, "-pid-file", s.path("pid"))...)
	s.serves(r, "web", testFrontend)
	s.serves(r, "fixed", s.old)
	if want := find(`^(haproxy serves .*?)$`); !strings.Contains(r.stdout, want) {
		t.Errorf("got %+v, want %q", r, want)
	}
	s.daemon()

	// Switch the frontend, and delete the old backend.
	text, err := os.ReadFile(main)
	if err != nil {
		t.Fatal(err)
	}
	edit := strings.NewReplacer(
		find(`^-( +default_backend .*?)$`), find(`^\+( +default_backend .*?)$`),
		find("^(backend app\n.*?)^```"), "",
	)
	lbtest.Write(t, s.etc, "haproxy.cfg", edit.Replace(string(text)))
	if err := master.Signal(syscall.SIGUSR2); err != nil { // as "systemctl reload haproxy" does
		t.Fatal(err)
	}
	lbtest.Eventually(t, func() error {
		got, err := (&lbtest.Balancer{Addr: s.old}).Get()
		if err == nil && got != "web" {
			return fmt.Errorf("the frontend still answers %q", got)
		}
		return err
	})

	if err := load.Stop(); err != nil || load.OK.Load() == 0 {
		t.Errorf("%d requests failed, and %d succeeded: %v", load.Failed.Load(), load.OK.Load(), err)
	}
}

// TestRoutesBehindAnExistingFrontend follows "Keep your frontend" in routes.md.
func TestRoutesBehindAnExistingFrontend(t *testing.T) {
	t.Parallel()
	s := newRouteSite(t)
	shop := httptest.NewServer(mirror("shop"))
	t.Cleanup(shop.Close)
	register(t, s.client, instance{Name: "shop", Port: portOfServer(shop), Tags: []string{"route=shop.example.com"}})
	_, section, _ := strings.Cut(readPage(t, "reference/lbsync/routes.md"), "## Keep your frontend")
	section = strings.ReplaceAll(section, "127.0.0.1:8001", s.plain)
	blocks := regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```").FindAllStringSubmatch(section, 2)
	s.mustRoutes(strings.TrimPrefix(blocks[0][1], "sudo gossip-lbsync init haproxy -routes"))
	s.runDaemon()

	own := lbtest.FreeAddr(t, "127.0.0.1")
	lbtest.Write(t, s.etc, "haproxy.cfg", s.read(filepath.Join(s.etc, "haproxy.cfg"))+
		"\nfrontend www\n    mode http\n    bind "+own+"\n    option forwardfor\n"+
		"    http-request set-header X-Forwarded-Proto https\n    default_backend to-routes\n"+blocks[1][1])
	master, err := strconv.Atoi(strings.TrimSpace(s.read(s.path("pid"))))
	s.check(err)
	s.check(syscall.Kill(master, syscall.SIGUSR2)) // as "systemctl reload haproxy" does

	s.plain = own
	s.gets("200 shop shop.example.com [127.0.0.9] [https]", "127.0.0.9", "http://shop.example.com/")
	s.routes("other.example.com/", "404")
}
