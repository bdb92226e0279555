package registry

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func TestForbiddenScriptsStay(t *testing.T) {
	t.Parallel()
	script := func(id, serviceID string) definition.Check {
		return definition.Check{
			ID: id, Name: id, ServiceID: serviceID, Type: definition.TypeScript, Args: []string{"true"},
			Interval: time.Second, DeregisterCriticalServiceAfter: time.Minute,
		}
	}

	for _, forbid := range []bool{true, false} {
		path := filepath.Join(t.TempDir(), "services.json")
		first := newRig(t, path)
		if err := first.Register(definition.Service{ID: "web", Name: "web", Checks: []definition.Check{script("own", "web")}}, true); err != nil {
			t.Fatal(err)
		}
		if err := first.RegisterCheck(script("node", "")); err != nil {
			t.Fatal(err)
		}
		first.Stop()

		checks := &fakeChecks{results: map[string]check.Result{}}
		r := New(Config{Path: path, ForbidScripts: forbid, Log: hclog.NewNullLogger(), Publish: func([]service.Instance, []string) {}})
		r.Start(checks)
		if len(r.Checks()) != 2 {
			t.Fatalf("got the checks %+v", r.Checks())
		}
		for _, c := range r.Checks() {
			if c.Forbidden != forbid {
				t.Errorf("check %s: got Forbidden = %v", c.ID, c.Forbidden)
			}
		}

		checks.results["own"] = check.Result{Status: service.Critical, Since: time.Now()}
		r.Expire(time.Now().Add(time.Hour))
		if stays := len(r.Services()) == 1; stays != forbid {
			t.Errorf("with ForbidScripts = %v, an hour of failures leaves %+v", forbid, r.Services())
		}
		r.Stop()
	}
}
