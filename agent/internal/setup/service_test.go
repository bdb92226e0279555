package setup

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	svc "github.com/gossip/gossip/agent/service"
)

// defineIn runs Service without an agent and without deploys, and returns how many files it has changed.
func defineIn(t *testing.T, dir string, o ServiceOptions) (changed int, err error) {
	if runtime.GOOS != "linux" {
		t.Skip("these are the files of a host with systemd")
	}
	o.ConfigDir, o.NoStart, o.Timeout, o.Note = dir, true, DefaultTimeout, func(string) {}
	r, err := Service(t.Context(), o, nil)
	return len(r.Files), err
}

func TestInitBlocksOnlyItsService(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unlock, err := lockService(dir, "web")
	if err != nil {
		t.Fatal(err)
	}
	_, same := defineIn(t, dir, ServiceOptions{Name: "web", Port: 80})
	_, other := defineIn(t, dir, ServiceOptions{Name: "api", Port: 81})
	if _, join := lockDir(dir); same == nil || other != nil || join == nil {
		t.Errorf("the same service: %v; another: %v; a join: %v", same, other, join)
	}

	unlock()
	changed, err := defineIn(t, dir, ServiceOptions{Name: "web", Port: 80})
	files, _ := fs.Glob(os.DirFS(dir), "*")
	if changed != 1 || err != nil || !slices.Equal(files, []string{"service-api.hcl", "service-web.hcl"}) {
		t.Errorf("got %d changes, %v and %q", changed, err, files)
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
		if err := checkRegistered(ServiceOptions{Name: "web"}, []api.LocalService{tt.s}); (err == nil) != tt.ok {
			t.Errorf("%+v: got %v", tt.s, err)
		}
	}
}

func TestOptionsRepeatARegisteredService(t *testing.T) {
	t.Parallel()
	registered := []api.LocalService{{Instance: svc.Instance{
		ID: "web", Tags: []string{"eu"}, Meta: map[string]string{"team": "a"}, Weights: &svc.Weights{Passing: 5, Warning: 1},
	}}}
	all := ServiceOptions{Name: "web", Tags: []string{"v2", "eu"}, Meta: map[string]string{"team": "b"}, Weight: 2}
	if err := checkRegistered(all, registered); err != nil {
		t.Error(err)
	}

	withoutTag, withoutMeta, withoutWeight := all, all, all
	withoutTag.Tags = []string{"v2"}
	withoutMeta.Meta = nil
	withoutWeight.Weight = 0
	for _, o := range []ServiceOptions{withoutTag, withoutMeta, withoutWeight} {
		if checkRegistered(o, registered) == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

func TestTagsAndMetaStayText(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	texts := []string{"route=shop.example.com/api", `"] port = 1 #`, `a\`, "${", `${a"\}`, `\${a}`, "$${a}", "%d é 订单"}
	meta := map[string]string{"true": "", "1st": "a\tb", "Team": "A", "team": "a"}
	for i, text := range texts {
		meta[fmt.Sprint("key-", i)] = text
	}

	for _, o := range []ServiceOptions{
		{Name: "web", Port: 80, Tags: texts, Meta: meta, Weight: 7, Smoke: []string{"/"}},
		{Name: "web", Worker: true, Tags: texts, Meta: meta},
		{Name: "web", Port: 80}, // the options replace the earlier ones
	} {
		for _, want := range []int{1, 0} {
			if changed, err := defineIn(t, dir, o); changed != want || err != nil {
				t.Fatalf("%+v: got %d changes and %v, want %d", o, changed, err, want)
			}
		}
		cfg, _, err := config.LoadOrigins(dir)
		if err != nil {
			t.Fatal(err)
		}

		got := cfg.Services[0]
		if got.IsWorker() != o.Worker || !slices.Equal(got.SmokePaths(), o.Smoke) {
			t.Errorf("got %+v for %+v", got, o)
		}
		delete(got.Meta, definition.SmokeMeta)
		delete(got.Meta, definition.WorkerMeta)
		weights := definition.Weights{Passing: max(1, o.Weight), Warning: 1}
		if !slices.Equal(got.Tags, o.Tags) || !maps.Equal(got.Meta, o.Meta) || got.Weights != weights || got.Port != o.Port {
			t.Errorf("got %+v for %+v", got, o)
		}
	}
}

func TestRefusedTagsAndMeta(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := defineIn(t, dir, ServiceOptions{Name: "web", Port: 80}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "api.hcl"), []byte(`service { name = "api" port = 81 }`), 0o600); err != nil {
		t.Fatal(err)
	}

	for want, o := range map[string]ServiceOptions{
		"repeat all options":         {Name: "web", Tags: []string{"eu"}},
		"weight there":               {Name: "api", Weight: 2},
		`key "a b"`:                  {Name: "web", Port: 80, Meta: map[string]string{"a b": "c"}},
		"gossip-smoke, use -smoke":   {Name: "web", Port: 80, Meta: map[string]string{definition.SmokeMeta: "/"}},
		"gossip-worker, use -worker": {Name: "web", Port: 80, Meta: map[string]string{definition.WorkerMeta: "true"}},
	} {
		if _, err := defineIn(t, dir, o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRemovalIsRefusedWhileATagWouldPublishTheService(t *testing.T) {
	t.Parallel()
	const second = "service {\nid = \"web-2\"\nname = \"web\"\nport = 81\n}\n"
	for settings, refused := range map[string]bool{
		`tags { role = "web" }`:       true,
		`role = "WEB"`:                true,
		`tags = { "svc:web" = "80" }`: true,
		`tags { role = "db" }`:        false,
		"role = \"web\"\n" + second:   false,
	} {
		dir := t.TempDir()
		_, err := defineIn(t, dir, ServiceOptions{Name: "web", Port: 80})
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, "agent.hcl"), []byte(settings), 0o600))

		_, err = defineIn(t, dir, ServiceOptions{Name: "web", Remove: true})
		_, missing := os.Stat(filepath.Join(dir, "service-web.hcl"))
		if (err != nil) != refused || (missing == nil) != refused {
			t.Errorf("%s: got %v; the file: %v", settings, err, missing)
		}
	}

	// The command has defined nothing, so it changes nothing.
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "agent.hcl"), []byte(`role = "web"`), 0o600))
	_, err := defineIn(t, dir, ServiceOptions{Name: "web", Remove: true})
	check(t, err)
}
