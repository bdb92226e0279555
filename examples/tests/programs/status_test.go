//go:build long && linux

package programs_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// TestStatusOfAnotherHostNamesTheLoadBalancer: each case breaks HAProxy and nginx on the member lb, and
// repairs them. The cases wait for the same 30 seconds.
func TestStatusOfAnotherHostNamesTheLoadBalancer(t *testing.T) {
	if testing.Short() {
		t.Skip("a fault counts after 30 seconds")
	}
	t.Parallel()
	for name, c := range map[string]struct {
		breaks         func(context.Context, *testing.T, *harness.Stage, *fleet.Fleet) (repair func())
		haproxy, nginx string
	}{
		"stopped":  {stopBalancers, "haproxy/edge does not run", "nginx/edge does not run"},
		"rejected": {spoilBalancers, "haproxy/edge rejects its file.*nonsense", "nginx/edge rejects its file.*nonsense"},
		"no server": {closeWebPort, "haproxy/edge has no working server for web: web/web-1 is down",
			"nginx/edge has no working server for web: no server accepts a connection"},
		"frozen, and without gossip-lbsync": {freezeAndKill, "haproxy/edge does not answer", "gossip-lbsync is not connected"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, s := within(t), stage(t)
			f := startFleet(ctx, t, s, fleet.Config{Hosts: 1, HAProxy: true, Nginx: true})
			expect := func(code int, texts ...string) {
				t.Helper()
				minute, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				var r harness.Result
				if err := harness.Eventually(minute, func() error {
					r = must(f.Hosts[0].Command(ctx, "status"))(t)
					if r.Code != code || slices.ContainsFunc(texts, func(text string) bool { return !regexp.MustCompile(text).MatchString(r.Stdout) }) {
						return fmt.Errorf("want exit code %d and %q, got %+v", code, texts, r)
					}
					return nil
				}); err != nil {
					t.Fatal(err)
				}
				t.Log(r.Stdout)
				for _, b := range f.Balancers {
					if r := must(s.Run(ctx, nil, "gossip-lbsync", "status", "-check", "-config", b.Name+".hcl"))(t); r.Code != code {
						t.Errorf("status -check of %s: want exit code %d, got %+v", b.Name, code, r)
					}
				}
			}
			expect(0)
			repair := c.breaks(ctx, t, s, f)
			expect(1, "fault +load balancer on lb: "+c.haproxy, "fault +load balancer on lb: "+c.nginx)
			if why := must(f.Hosts[0].Command(ctx, "why", "-service", "web"))(t); !strings.Contains(why.Stdout, c.haproxy[:20]) {
				t.Errorf("why lacks the problem of the load balancer: %+v", why)
			}
			repair()
			expect(0)
		})
	}
}

func processOf(s *harness.Stage, name string) *harness.Process {
	all := s.Processes()
	return all[slices.IndexFunc(all, func(p *harness.Process) bool { return p.Name == name })]
}

func stopBalancers(_ context.Context, t *testing.T, s *harness.Stage, _ *fleet.Fleet) func() {
	t.Helper()
	stopped := []*harness.Process{processOf(s, "haproxy"), processOf(s, "nginx")}
	for _, p := range stopped {
		p.Stop()
	}
	return func() {
		for _, p := range stopped {
			must(s.Start(p.Name, p.Args[0], p.Args[1:]...))(t)
		}
	}
}

// spoilBalancers adds a mistake to both main files. nginx meets it with the next server. HAProxy gets
// servers without a check, so its gossip-lbsync is restarted.
func spoilBalancers(ctx context.Context, t *testing.T, s *harness.Stage, f *fleet.Fleet) func() {
	t.Helper()
	good := map[string]string{}
	for _, b := range f.Balancers {
		good[b.Name] = string(must(os.ReadFile(s.Path(b.Name + ".conf")))(t))
		must(s.Write(b.Name+".conf", good[b.Name]+"nonsense;\n"))(t)
	}
	f.Balancers[0].Sync.Stop()
	must(s.Start("lbsync-haproxy", "gossip-lbsync", "run", "-config", "haproxy.hcl"))(t)
	must(f.AddHost(ctx))(t)
	return func() {
		for name, text := range good {
			must(s.Write(name+".conf", text))(t)
			if r := must(s.Run(ctx, nil, "gossip-lbsync", "reload", "-config", name+".hcl"))(t); r.Code != 0 {
				t.Fatalf("reload: %+v", r)
			}
		}
	}
}

// closeWebPort publishes another port than the one that the check of the agent tests.
func closeWebPort(ctx context.Context, t *testing.T, s *harness.Stage, f *fleet.Fleet) func() {
	t.Helper()
	const file = "web-1/web.hcl"
	good := string(must(os.ReadFile(s.Path(file)))(t))
	publish := func(definition string) {
		must(s.Write(file, definition))(t)
		must(f.Hosts[0].Must(ctx, "reload"))(t)
	}
	publish(regexp.MustCompile(`port = \d+`).ReplaceAllString(good, "port = 1"))
	return func() { publish(good) }
}

// freezeAndKill freezes HAProxy, and kills the gossip-lbsync of nginx.
func freezeAndKill(ctx context.Context, t *testing.T, s *harness.Stage, f *fleet.Fleet) func() {
	t.Helper()
	signal := func(sig syscall.Signal) { must(0, syscall.Kill(-processOf(s, "haproxy").Pid(), sig))(t) }
	signal(syscall.SIGSTOP)
	f.Balancers[1].Sync.Kill()
	return func() {
		signal(syscall.SIGCONT)
		must(0, f.Balancers[1].StartSync(ctx))(t)
	}
}
