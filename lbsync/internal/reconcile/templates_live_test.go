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
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// zonedSite is HAProxy in the zone "here" with a template. Its server a is in that zone, b and c are not.
type zonedSite struct {
	*testing.T
	lb      *lbtest.Balancer
	src     *fakeSource
	loop    *reconcile.Loop
	webs    map[string]*httptest.Server
	stopped atomic.Value // the name of the server that fails its requests
}

func startZonedSite(t *testing.T, target, template string) *zonedSite {
	s := &zonedSite{T: t, lb: lbtest.HAProxy(t), src: newSource(), webs: map[string]*httptest.Server{}}
	for _, name := range []string{"a", "b", "c"} {
		s.webs[name] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if s.stopped.Load() == name {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, name)
		}))
		t.Cleanup(s.webs[name].Close)
	}

	lbtest.Write(t, s.lb.Dir, "web.tmpl", template)
	target = strings.Replace(target, "adopt = true", "adopt = true\ntemplate = \"web.tmpl\"", 1)
	_, s.loop = runLoop(t, s.src, s.lb.Dir, strings.Replace(head, `timeout = "0s"`, `timeout = "10s"`, 1)+target)
	s.drain("")
	answered(t, s.loop, inUse("a"))
	return s
}

// drain drains one server, and ends the drain of the others.
func (s *zonedSite) drain(drained string) {
	self := api.Member{Name: "edge", Addr: net.IPv4(10, 9, 9, 8), Status: "alive", Tags: map[string]string{"zone": "here"}}
	members := []api.Member{self}
	for name, zone := range map[string]string{"a": "here", "b": "there", "c": "there"} {
		m := registered(name, s.webs[name], name == drained)
		m.Tags = map[string]string{"zone": zone}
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
			s := startZonedSite(t, runtimeTarget, `backend web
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
			s := startZonedSite(t, target, string(example[1]))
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
