package reconcile_test

import (
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// worker identifies the process of HAProxy, which each reload replaces.
func (s *zonedSite) worker() string {
	s.Helper()
	replies, err := cli.New(s.lb.Admin, time.Minute).Query(s.Context(), cli.ShowInfo())
	if err != nil {
		s.Fatal(err)
	}
	info, err := cli.ParseInfo(replies[0])
	if err != nil {
		s.Fatal(err)
	}
	return info.Instance
}

func TestUpdateOfTheOnlyInstanceOfAZone(t *testing.T) {
	t.Parallel()
	slots := strings.Replace(runtimeTarget, `service = "web"`, "service = \"web\"\nservers = \"slots\"", 1)
	for name, tt := range map[string]struct {
		start  func(testing.TB) *lbtest.Balancer
		target string
		load   func(testing.TB, string) *lbtest.Load
	}{
		"haproxy": {lbtest.HAProxy, runtimeTarget, lbtest.StartLoad},
		"slots":   {lbtest.HAProxy, slots, lbtest.StartLoad},
		"nginx":   {lbtest.Nginx, nginxTarget, lbtest.StartLoadOnNewConnections},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newZonedSite(t, tt.start(t), "1")
			s.start(tt.target)
			s.servedBy("a")
			if servers := s.loop.Status().Services[0].Servers; servers[0].Backup || !servers[1].Backup || !servers[2].Backup {
				t.Errorf("the status has %+v", servers)
			}

			if name != "nginx" {
				before := s.worker()
				defer func() {
					if s.worker() != before {
						t.Error("HAProxy was reloaded")
					}
				}()
			}
			load := tt.load(t, s.lb.Addr)
			s.update("a", func() { s.servedBy("b", "c") })
			s.servedBy("a")
			if name != "slots" { // an unused slot is no backup, so this would reload
				s.update("b", func() { s.servedBy("a") })
			}
			if err := load.Stop(); err != nil {
				t.Errorf("%d requests have failed: %v", load.Failed.Load(), err)
			}
		})
	}
}

func TestZoneFallsBelowItsMinimumAndReturns(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		start  func(testing.TB) *lbtest.Balancer
		target string
	}{"haproxy": {lbtest.HAProxy, runtimeTarget}, "nginx": {lbtest.Nginx, nginxTarget}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newZonedSite(t, tt.start(t), "2")
			s.zones["b"] = "here"
			s.start(tt.target)
			s.servedBy("a", "b")

			s.update("a", func() { s.servedBy("b", "c") })
			s.servedBy("a", "b")
		})
	}
}

// nginx refuses an upstream that has only backups.
func TestBypassOfTheOnlyInstanceOfAZone(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		start  func(testing.TB) *lbtest.Balancer
		target string
		line   string
	}{
		"haproxy": {lbtest.HAProxy, strings.Replace(runtimeTarget, "check inter 100ms rise 1 fall 2", "maxconn 100", 1), " weight 0 "},
		"nginx":   {lbtest.Nginx, nginxTarget, " backup; # a"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newZonedSite(t, tt.start(t), "1")
			s.start(tt.target)
			s.webs["a"] = &httptest.Server{Listener: silentPort(t)}
			s.drain("")
			s.src.set(func(v *client.View) { v.Suspects = []string{"a"} })

			port := fmt.Sprint(":", s.webs["a"].Listener.Addr().(*net.TCPAddr).Port, " ")
			lbtest.Eventually(t, func() error {
				if text := readFile(t, s.lb.Dest); !strings.Contains(text, port) || !strings.Contains(text, tt.line) {
					return fmt.Errorf("a is not bypassed in\n%s", text)
				}
				return nil
			})
			answered(t, s.loop, inUse("b")) // the load balancer has loaded that file
			s.servedBy("b", "c")
		})
	}
}
