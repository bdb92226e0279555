package serviceinit

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
)

func TestSmokeSetting(t *testing.T) {
	t.Parallel()
	d := newServiceDirs(t)
	paths := []string{"/", "/search?q=a%20b&$top=1"}
	without := Options{ServiceOptions: defined{Name: "web", Port: 80, Check: "/health"}, Program: d.program}
	with := without
	with.Smoke = paths

	for i, step := range []struct {
		o       Options
		changed int // files
		want    []string
	}{
		{without, 3, nil},
		{with, 1, paths},
		{with, 0, paths},
		{Options{ServiceOptions: defined{Name: "web"}}, 0, paths},
		{without, 1, nil},
	} {
		r, err := d.run(step.o)
		cfg, _, loadErr := config.LoadOrigins(filepath.Join(d.top, "conf"))
		if err != nil || loadErr != nil {
			t.Fatal(i, err, loadErr)
		}
		if got := cfg.Services[0].SmokePaths(); len(r.Files) != step.changed || !slices.Equal(got, step.want) {
			t.Errorf("step %d: got %q, and %d changed files", i, got, len(r.Files))
		}
	}

	d.put("conf/api.hcl", `service { name = "api" port = 81 }`)
	for want, o := range map[string]Options{
		"repeat all options":          {ServiceOptions: defined{Name: "web", Smoke: paths}},
		"needs a service with -port":  {ServiceOptions: defined{Name: "jobs", Worker: true, Smoke: paths}},
		"needs an escape":             {ServiceOptions: defined{Name: "web", Port: 80, Smoke: []string{"/a /b"}}},
		`meta { gossip-smoke = "/" }`: {ServiceOptions: defined{Name: "api", Smoke: paths[:1]}, Program: d.program},
	} {
		if _, err := d.run(o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
