package serviceinit

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/setup"
)

func TestPlanProject(t *testing.T) {
	t.Parallel()
	spec := func(project string, files ...string) install.Spec {
		return install.Spec{Service: "web", Project: project, Compose: files[0], Overrides: append([]string(nil), files[1:]...)}
	}
	const a, b = "/srv/web/a.yaml", "/srv/web/b.yaml"
	h := serviceHost{resolve: func(install.Spec) (install.Spec, error) { return spec("shop", a, b), nil }}
	for name, tt := range map[string]struct {
		present, given, want     install.Spec
		force, takesOver, warned bool
	}{
		"first":           {given: spec("", a), want: spec("shop", a, b), takesOver: true},
		"repeated":        {present: spec("shop", a, b), given: spec("", a), want: spec("shop", a, b)},
		"another file":    {present: spec("shop", b), given: spec("", a), want: spec("shop", a, b), takesOver: true},
		"a dropped file":  {present: spec("shop", a, b, "/c"), given: spec("", a), want: spec("shop", a, b), takesOver: true},
		"0.5.0":           {present: spec("", a), given: spec("", a), want: spec("", a), warned: true},
		"0.5.0, extended": {present: spec("", a), given: spec("", a, b), want: spec("shop", a, b), takesOver: true},
		"renamed":         {present: spec("web", a, b), given: spec("", a)},
		"renamed, forced": {present: spec("web", a, b), given: spec("", a), want: spec("shop", a, b), force: true, takesOver: true},
	} {
		h.spec = tt.present
		p := servicePlan{spec: &tt.given}
		err := p.planProject(h, tt.force)
		if refused := tt.want.Compose == ""; refused != (err != nil) ||
			!refused && (!reflect.DeepEqual(*p.spec, tt.want) || p.newProject != tt.takesOver || len(p.warnings) > 0 != tt.warned) {
			t.Errorf("%s: got %+v, %+v, %v", name, *p.spec, p, err)
		}
	}
}

func TestOneServiceForEachProject(t *testing.T) {
	t.Parallel()
	web := install.Spec{Service: "web", Compose: "/srv/app/compose.yaml", Project: "shop"}
	for _, tt := range []struct{ file, recorded, resolved, want string }{
		{"/srv/api/compose.yaml", "shop", "api", "project shop"},
		{"/srv/api/compose.yaml", "", "shop", "project shop"},
		{"/srv/SHOP/broken.yaml", "", "", "project shop"},
		{"/srv/app/api.yaml", "api", "api", "a directory"},
		{"/opt/app/compose.yaml", "api", "shop", ""},
		{"/srv/api/broken.yaml", "", "", ""},
	} {
		err := checkProject(web, []install.Spec{{Service: "api", Compose: tt.file, Project: tt.recorded}}, func(s install.Spec) (install.Spec, error) {
			if s.Project = tt.resolved; s.Project == "" {
				return s, errors.New("invalid file")
			}
			return s, nil
		})
		if !strings.Contains(fmt.Sprint(err), cmp.Or(tt.want, "<nil>")) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestComposeWithoutCheckWarns(t *testing.T) {
	t.Parallel()
	h := serviceHost{resolve: func(s install.Spec) (install.Spec, error) { return s, nil }}
	for _, tt := range []struct {
		o     Options
		warns bool
	}{
		{Options{ServiceOptions: defined{Name: "web", Port: 80}, Compose: "/a"}, true},
		{Options{ServiceOptions: defined{Name: "web", Port: 80, Check: "/health"}, Compose: "/a"}, false},
		{Options{ServiceOptions: defined{Name: "web", Worker: true}, Compose: "/a"}, false},
		{Options{ServiceOptions: defined{Name: "web", Port: 80}, Program: "/a"}, false},
	} {
		fields := map[string]any{"name": "web", "port": 80, "check": map[string]any{"tcp": "80", "interval": "2s"}}
		if tt.o.Check != "" {
			fields["check"] = map[string]any{"http": tt.o.Check, "interval": "2s"}
		} else if tt.o.Worker {
			fields = map[string]any{"name": "web", "meta": map[string]any{definition.WorkerMeta: "true"}}
		}
		own, err := definition.ServiceFromObject(fields, true)
		if err != nil {
			t.Fatal(err)
		}

		p, err := planService(h, tt.o, setup.ServicePlan{Own: &own, Service: &own})
		if warns := strings.Contains(strings.Join(p.warnings, ""), "add -check"); err != nil || warns != tt.warns {
			t.Errorf("%+v: got %q, %v", tt.o, p.warnings, err)
		}
	}
}
