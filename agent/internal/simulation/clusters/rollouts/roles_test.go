package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// serving returns the hosts to which the first agent gives the traffic of web.
func (f *fleet) serving() string {
	var hosts []string
	for _, d := range service.Select(f.hosts[0].agent.View().Load().Candidates(service.Selector{Name: "web"})) {
		if d.Traffic == service.TrafficActive {
			hosts = append(hosts, d.Node.Name)
		}
	}
	return strings.Join(hosts, " ")
}

func (f *fleet) wantServing(want string) {
	f.t.Helper()
	time.Sleep(5 * time.Second)
	if got := f.serving(); got != want {
		f.t.Fatalf("traffic goes to %q, want %q", got, want)
	}
}

// A new host has the tag first, and gets its definition and its installer later.
func TestDeployToAHostThatHadOnlyItsRole(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.add(true, func(s *server) { s.tagged, s.bare = true, true })
		f.wantServing("web0 web1")
		f.job(0, "v2").fails("no handler for deploy/web/release on web2")

		// The instance of the role must not count as a service that is installed already.
		f.kill(2)
		f.change(2, func(s *server) {
			s.bare, s.configured = false, true
			s.root, s.slow = new(installer), 20*time.Second
		})
		f.boot(2)
		time.Sleep(5 * time.Second)
		if i := web(f.hosts[0].agent, name(2)); i.WhyMaintenance() != service.AwaitsRelease {
			t.Errorf("before its install, the instance is %+v", i)
		}
		time.Sleep(20 * time.Second)
		f.wantServing("web0 web1 web2")

		f.change(2, func(s *server) { s.slow = 0 })
		f.job(0, "v2").succeeds()
		f.endsWith("v2")
	})
}

// The restart of its program closes the port of the role for a moment.
func TestRolloutToAHostWithOnlyItsRole(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.add(false, func(s *server) { s.tagged = true })
		f.wantServing("web0 web1 web2")

		f.start(0, "v2")
		f.result(0, api.RolloutPromoted, "")
		f.wantServing("web0 web1 web2")
		f.ran("v2", "v2", "v1,v2")
	})
}

// A role without a program is no reason to drain the last instance that works.
func TestRoleWithoutAProgramIsNoOtherServer(t *testing.T) {
	withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
		f.add(false, func(s *server) { s.tagged, s.bare = true, true })
		f.wantServing("web0")

		r := f.start(0, "v2", func(o *api.RolloutOptions) { o.Members = []string{name(0)} })
		if note := member(r, 0).Note; !strings.Contains(note, "is the only member that serves") {
			t.Errorf("got the note %q", note)
		}
	})
}
