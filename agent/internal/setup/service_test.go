package setup

import (
	"io/fs"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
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
		if err := checkRegistered("web", []api.LocalService{tt.s}); (err == nil) != tt.ok {
			t.Errorf("%+v: got %v", tt.s, err)
		}
	}
}
