package setup

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/install"
	svc "github.com/gossip/gossip/agent/service"
)

// serviceDirs are the folders of a host without systemd. The journeys test the rest.
type serviceDirs struct {
	*testing.T
	top, program string
}

func newServiceDirs(t *testing.T) serviceDirs {
	if runtime.GOOS != "linux" {
		t.Skip("installs need systemd")
	}
	d := serviceDirs{T: t, top: t.TempDir()}
	d.program = d.put("install web", "#!/bin/sh\n")
	return d
}

func (d serviceDirs) put(name, text string) string {
	d.Helper()
	path := filepath.Join(d.top, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		d.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		d.Fatal(err)
	}
	return path
}

func (d serviceDirs) run(o ServiceOptions) (ServiceResult, error) {
	o.ConfigDir, o.UnitDir = filepath.Join(d.top, "conf"), filepath.Join(d.top, "units")
	o.NoStart, o.Timeout, o.Note = true, DefaultTimeout, func(string) {}
	return Service(d.Context(), o)
}

func (d serviceDirs) files() map[string]string {
	files := map[string]string{}
	_ = filepath.WalkDir(d.top, func(path string, e fs.DirEntry, _ error) error {
		if text, _ := os.ReadFile(path); !e.IsDir() && path != d.program {
			files[strings.TrimPrefix(path, d.top+"/")] = string(text)
		}
		return nil
	})
	return files
}

// expect checks how many files a command changes, and which exist afterwards.
func (d serviceDirs) expect(o ServiceOptions, changed int, want ...string) {
	d.Helper()
	r, err := d.run(o)
	if got := slices.Sorted(maps.Keys(d.files())); err != nil || len(r.Files) != changed || !slices.Equal(got, want) {
		d.Fatalf("%+v: got %v, %d changes and %q; want %d and %q", o, err, len(r.Files), got, changed, want)
	}
}

func TestServiceFiles(t *testing.T) {
	t.Parallel()
	d := newServiceDirs(t)
	all := []string{"conf/service-web.hcl", "units/gossip-install-web.socket", "units/gossip-install-web@.service", "units/sockets.target.wants/gossip-install-web.socket"}
	web := ServiceOptions{Name: "web", Port: 8080, Check: "/health?deep=1", Program: d.program}
	dry := web
	dry.DryRun = true
	d.expect(dry, 3)
	d.expect(web, 3, all...)
	d.expect(web, 0, all...)
	d.expect(ServiceOptions{Name: "web"}, 0, all...)

	cfg, _, err := config.LoadOrigins(filepath.Join(d.top, "conf"))
	if err != nil || !cfg.AwaitEntryHandlers || cfg.Services[0].Checks[0].HTTP != web.Check || !strings.HasPrefix(cfg.EventHandlers[0], "entry:deploy/web/release=") {
		t.Errorf("got %v from\n%s", err, d.files()[all[0]])
	}
	if spec, _ := install.ParseServer(d.files()[all[2]]); !reflect.DeepEqual(spec, install.Spec{Service: "web", Program: d.program, Port: 8080}) {
		t.Errorf("the unit has %+v", spec)
	}

	d.expect(ServiceOptions{Name: "web", Port: 8080}, 3, all[0])
	d.expect(web, 3, all...)
	d.expect(ServiceOptions{Name: "web", Remove: true}, 3)
	d.expect(ServiceOptions{Name: "web", Remove: true}, 0)

	d.put("conf/web.hcl", `service { name = "web" port = 81 tags = ["eu"] }`)
	d.expect(ServiceOptions{Name: "web", Program: d.program}, 3, slices.Insert(all, 1, "conf/web.hcl")...)
	if text := d.files()["conf/service-web.hcl"]; strings.Contains(text, "service {") {
		t.Errorf("the service is defined twice:\n%s", text)
	}
}

func TestServiceRefusals(t *testing.T) {
	t.Parallel()
	other := install.Spec{Service: "api", Compose: "/opt/APP/compose.yaml"}.ServerText("/usr/bin/gossip")
	for _, tt := range []struct {
		o                ServiceOptions
		file, text, want string
	}{
		{o: ServiceOptions{Name: "../web", Port: 80}, want: "use only letters"},
		{o: ServiceOptions{Name: strings.Repeat("a", 64), Port: 80}, want: "63 characters"},
		{o: ServiceOptions{Name: "web"}, want: "-port"},
		{o: ServiceOptions{Name: "web", Port: 80, Check: "http://localhost/health"}, want: "path of a URL"},
		{o: ServiceOptions{Name: "web", Port: 80, Check: "/a\nb"}, want: "expected a URL"},
		{o: ServiceOptions{Name: "web", Port: 80, Program: "/no/such/program"}, want: "no such file"},
		{o: ServiceOptions{Name: "web", Port: 80, Compose: "/no/such/compose.yaml"}, want: "no such file"},
		{o: ServiceOptions{Name: "web", Port: 80, Program: "/opt/%n"}, want: "rename it"},
		{o: ServiceOptions{Name: "web", Port: 80, Reinstall: true}, want: "nothing to install"},
		{ServiceOptions{Name: "web", Remove: true}, "conf/service-web.hcl", `tags { a = "b" }`, "not written by this command"},
		{ServiceOptions{Name: "web", Port: 80}, "conf/a.hcl", `service { name = "web" }`, "another file"},
		{ServiceOptions{Name: "web", Port: 80, Program: "/bin/true"}, "conf/a.hcl", `event_handlers = ["entry:deploy/=x"]`, `"entry:deploy/" also runs`},
		{ServiceOptions{Name: "web", Port: 80, Program: "/bin/true"}, "conf/z.hcl", `await_entry_handlers = false`, "z.hcl"},
		{ServiceOptions{Name: "web", Port: 80, Compose: "/srv/app/compose.yaml"}, "units/gossip-install-api@.service", other, "another name"},
		{ServiceOptions{Name: "web", Port: 80, Program: "/bin/true"}, "units/sockets.target.wants", "no folder", "not a directory"},
	} {
		d := newServiceDirs(t)
		if tt.file != "" {
			d.put(tt.file, tt.text)
		}
		before := d.files()
		if _, err := d.run(tt.o); !strings.Contains(fmt.Sprint(err), tt.want) || !maps.Equal(d.files(), before) {
			t.Errorf("%+v: got %v and %q, want %q", tt.o, err, slices.Sorted(maps.Keys(d.files())), tt.want)
		}
	}
}

func TestRegisteredServiceLosesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		s  api.LocalService
		ok bool
	}{
		{api.LocalService{Instance: svc.Instance{ID: "web"}, Checks: []api.CheckResult{{}, {Node: true}}}, true},
		{api.LocalService{Instance: svc.Instance{ID: "web"}, Checks: []api.CheckResult{{}, {}}}, false},
		{api.LocalService{Instance: svc.Instance{ID: "web", Tags: []string{"eu"}}}, false},
		{api.LocalService{Instance: svc.Instance{ID: "web-a"}}, false},
	} {
		if err := checkRegistered("web", []api.LocalService{tt.s}); (err == nil) != tt.ok {
			t.Errorf("%+v: got %v", tt.s, err)
		}
	}
}
