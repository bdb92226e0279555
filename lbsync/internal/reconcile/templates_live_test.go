package reconcile_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// zonedSite is a load balancer in the zone "here". Its server a is in that zone, b and c are not.
type zonedSite struct {
	*testing.T
	lb      *lbtest.Balancer
	src     *fakeSource
	loop    *reconcile.Loop
	webs    map[string]*httptest.Server
	zones   map[string]string // by server
	minimum string            // the value of service.MetaPreferZone, or ""
	stopped atomic.Value      // the name of the server that fails its requests
}

func newZonedSite(t *testing.T, lb *lbtest.Balancer, minimum string) *zonedSite {
	s := &zonedSite{T: t, lb: lb, src: newSource(), webs: map[string]*httptest.Server{}, minimum: minimum}
	s.zones = map[string]string{"a": "here", "b": "there", "c": "there"}
	for name := range s.zones {
		s.webs[name] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if s.stopped.Load() == name {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, name)
		}))
		t.Cleanup(s.webs[name].Close)
	}
	return s
}

// startWithTemplate is start for a target whose file has a template.
func (s *zonedSite) startWithTemplate(target, template string) {
	lbtest.Write(s, s.lb.Dir, "web.tmpl", template)
	s.start(strings.Replace(target, "adopt = true", "adopt = true\ntemplate = \"web.tmpl\"", 1))
}

// start runs gossip-lbsync, and waits until the load balancer has all servers.
func (s *zonedSite) start(target string) {
	_, s.loop = runLoop(s.T, s.src, s.lb.Dir, strings.Replace(head, `timeout = "0s"`, `timeout = "10s"`, 1)+target)
	s.drain("")
	for name := range s.webs {
		answered(s.T, s.loop, inUse(name))
	}
}

// drain drains one server, and ends the drain of the others.
func (s *zonedSite) drain(drained string) {
	self := api.Member{Name: "edge", Addr: net.IPv4(10, 9, 9, 8), Status: "alive", Tags: map[string]string{"zone": "here"}}
	members := []api.Member{self}
	for name, zone := range s.zones {
		m := registered(name, s.webs[name], name == drained)
		m.Tags = map[string]string{"zone": zone}
		if s.minimum != "" {
			m.Registered[0].Meta = map[string]string{service.MetaPreferZone: s.minimum}
		}
		members = append(members, m)
	}
	s.src.set(func(v *client.View) { v.Node = self.Name })
	s.src.members(members...)
}

// update takes the steps of 'gossip service update'. The server fails its requests while during runs.
func (s *zonedSite) update(name string, during func()) {
	s.drain(name)
	answered(s.T, s.loop, api.BalancerQuestion{Node: name, Instances: []string{"web"}})
	s.stopped.Store(name)
	during()
	s.stopped.Store("")
	s.drain("")
	answered(s.T, s.loop, inUse(name))
}

// servedBy fails the test unless exactly these servers answer the next requests.
func (s *zonedSite) servedBy(want ...string) {
	s.Helper()
	var got []string
	// Beside other clients, round robin can give the same server to many requests in a row.
	unseen := func(name string) bool { return !slices.Contains(got, name) }
	for len(got) < 10 || (len(got) < 200 && slices.ContainsFunc(want, unseen)) {
		status, body := fetch(s.Context(), s.lb.Addr, "/", "")
		if status != http.StatusOK {
			body = fmt.Sprint(status)
		}
		got = append(got, body)
	}
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		s.Errorf("the answers are from %q, want %q", got, want)
	}
}

func TestUpdateOfAServerThatItsTemplateDoesNotUse(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"weight 0", "disabled"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			s := newZonedSite(t, lbtest.HAProxy(t), "")
			s.startWithTemplate(runtimeTarget, `backend web
{{range ready .Services.web}}    server {{.Name}} {{.HostPort}}{{if eq .Name "c"}} `+option+`{{end}}
{{end}}`)
			s.update("c", func() { s.servedBy("a", "b") })
			s.update("b", func() { s.servedBy("a") })
			s.servedBy("a", "b")
		})
	}
}

func TestExampleForZonesLosesNoRequestInAnUpdate(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/lbsync/templates.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)## Prefer the local zone.*?```\n(.*?)```").FindSubmatch(page)
	if example == nil {
		t.Fatal("the page has no example for zones")
	}

	for name, target := range map[string]string{"runtime": runtimeTarget, "reloads": haproxyTarget} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newZonedSite(t, lbtest.HAProxy(t), "1")
			s.startWithTemplate(target, string(example[1]))
			s.servedBy("a")

			load := lbtest.StartLoad(t, s.lb.Addr)
			s.update("b", func() { s.servedBy("a") })
			s.update("c", func() { s.servedBy("a") })
			s.update("a", func() { s.servedBy("b", "c") })
			if err := load.Stop(); err != nil {
				t.Errorf("%d requests have failed: %v", load.Failed.Load(), err)
			}
			s.servedBy("a")
		})
	}
}
