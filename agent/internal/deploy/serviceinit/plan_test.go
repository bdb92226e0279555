package serviceinit

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	svc "github.com/gossip/gossip/agent/service"
)

func TestServiceFiles(t *testing.T) {
	t.Parallel()
	d := newServiceDirs(t)
	all := []string{"conf/service-web.hcl", "units/gossip-install-web.socket", "units/gossip-install-web@.service", "units/sockets.target.wants/gossip-install-web.socket"}
	web := Options{ServiceOptions: defined{Name: "web", Port: 8080, Check: "/health?deep=1"}, Program: d.program}
	dry := web
	dry.DryRun = true
	d.expect(dry, 3)
	d.expect(web, 3, all...)
	d.expect(web, 0, all...)
	d.expect(Options{ServiceOptions: defined{Name: "web"}}, 0, all...)

	cfg, _, err := config.LoadOrigins(filepath.Join(d.top, "conf"))
	if err != nil || !cfg.AwaitEntryHandlers || cfg.Services[0].Checks[0].HTTP != web.Check || !strings.HasPrefix(cfg.EventHandlers[0], "entry:deploy/web/release=") {
		t.Errorf("got %v from\n%s", err, d.files()[all[0]])
	}
	if spec, _ := install.ParseServer(d.files()[all[2]]); !reflect.DeepEqual(spec, install.Spec{Service: "web", Program: d.program, Port: 8080}) {
		t.Errorf("the unit has %+v", spec)
	}

	d.expect(Options{ServiceOptions: defined{Name: "web", Port: 8080}}, 3, all[0])
	d.expect(web, 3, all...)
	d.expect(Options{ServiceOptions: defined{Name: "web", Remove: true}}, 3)
	d.expect(Options{ServiceOptions: defined{Name: "web", Remove: true}}, 0)

	d.put("conf/web.hcl", `service { name = "web" port = 81 tags = ["eu"] }`)
	d.expect(Options{ServiceOptions: defined{Name: "web"}, Program: d.program}, 3, slices.Insert(all, 1, "conf/web.hcl")...)
	if text := d.files()["conf/service-web.hcl"]; strings.Contains(text, "service {") {
		t.Errorf("the service is defined twice:\n%s", text)
	}
}

func TestWorkerFiles(t *testing.T) {
	t.Parallel()
	d := newServiceDirs(t)
	for _, o := range []Options{{ServiceOptions: defined{Name: "jobs", Worker: true}, Program: d.program, Units: []string{"jobs", "mail", "jobs.service"}}, {ServiceOptions: defined{Name: "jobs"}}} {
		if r, err := d.run(o); err != nil || !r.Worker {
			t.Fatalf("%+v: got %+v, %v", o, r, err)
		}
		if spec, _ := install.ParseServer(d.files()["units/gossip-install-jobs@.service"]); fmt.Sprint(spec.Units) != "[jobs.service mail.service]" || spec.Port != 0 {
			t.Errorf("the unit has %+v", spec)
		}
	}
}

func TestDefaultMinHealthy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ passing, broken, down, own, want int }{
		{1, 0, 0, 1, 1}, {2, 0, 0, 1, 1}, {3, 0, 0, 1, 2}, {4, 0, 0, 1, 3}, {5, 0, 0, 1, 3}, {50, 0, 0, 1, 37},
		{3, 1, 0, 1, 3}, {2, 0, 6, 1, 1}, {4, 0, 0, 2, 2}, {2, 0, 0, 2, 1},
	} {
		some := func(n int, node string, status svc.Status) []svc.Candidate {
			return slices.Repeat([]svc.Candidate{{Node: svc.Node{Status: node}, Instance: svc.Instance{Status: status}}}, n)
		}
		all := slices.Concat(some(tt.passing, api.StatusAlive, svc.Passing), some(tt.broken, api.StatusAlive, svc.Critical), some(tt.down, api.StatusFailed, svc.Passing))
		if got := defaultMinHealthy(all, tt.own); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
