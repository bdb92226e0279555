package rollouts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/x/suggest"
)

// withDeploys runs a test with hosts to which v1 was deployed.
func withDeploys(t *testing.T, hosts int, test func(*testing.T, *fleet)) {
	withFleet(t, hosts, "", func(t *testing.T, f *fleet) {
		f.job(0, "v1").succeeds()
		f.forget()
		test(t, f)
	})
}

// job is a call of client.Deploy.
type job struct {
	f      *fleet
	cancel context.CancelFunc
	done   chan struct{}
	result client.DeployResult
	err    error
}

func (f *fleet) job(i int, release string, change ...func(*client.DeployRequest)) *job {
	req := client.DeployRequest{Service: "web", Release: release, Options: api.RolloutOptions{Watch: seconds(2), Timeout: *seconds(20)}}
	for _, do := range change {
		do(&req)
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	j, cfg := &job{f: f, cancel: cancel, done: make(chan struct{})}, f.config(i)
	go func() {
		defer close(j.done)
		j.result, j.err = client.Deploy(ctx, cfg, req)
	}()
	return j
}

func (j *job) succeeds() client.DeployResult {
	j.f.t.Helper()
	<-j.done
	j.f.must(j.err)
	return j.result
}

func (j *job) fails(text string) client.DeployResult {
	j.f.t.Helper()
	if <-j.done; j.err == nil || !strings.Contains(j.err.Error(), text) {
		j.f.t.Fatalf("the deploy of %s: got %v, want an error with %q", j.result.Release, j.err, text)
	}
	return j.result
}

func undoing(r *client.DeployRequest) { r.Undo = true }

func forcing(r *client.DeployRequest) { r.Options.Force = true }

func (f *fleet) deploys(i int) api.DeployStatus {
	f.t.Helper()
	cl := f.client(i)
	defer cl.Close()
	s, err := cl.DeployStatus(f.t.Context(), "web")
	f.must(err)
	return s
}

// awaitDeploy waits until an agent has a deploy that has not ended, and that accept accepts.
func (f *fleet) awaitDeploy(i int, accept func(api.Deploy) bool) {
	f.t.Helper()
	harness.Within(f.t, time.Minute, 50*time.Millisecond, harness.That("the state of a deploy", func() bool {
		d := f.deploys(i).Unfinished()
		return d != nil && accept(*d)
	}))
}

func hasUpdated(d api.Deploy) bool { return d.Updated > 0 }

// endsWith checks that the running hosts have a release, keep it, and were not restarted in traffic.
func (f *fleet) endsWith(release string) {
	f.t.Helper()
	for range 2 {
		f.mu.Lock()
		for i, s := range f.hosts {
			if s.agent != nil && s.release != release {
				f.t.Errorf("%s runs %q, want %q", name(i), s.release, release)
			}
		}
		if len(f.undrained) > 0 {
			f.t.Errorf("restarts with traffic: %v", f.undrained)
		}
		f.mu.Unlock()
		time.Sleep(time.Minute)
	}
}

func (f *fleet) maintain(i int, on, force bool) error {
	_, err := f.hosts[i].agent.Session().ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{On: on, Force: force})
	time.Sleep(time.Second)
	return err
}

func TestDeployRepeatAndUndo(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.job(1, "", undoing).fails("had no value before")
		if r := f.job(1, "v2").succeeds(); r.Previous != "v1" || r.Rollout.Updated != 3 || !f.deploys(2).Protected {
			t.Errorf("got %+v and %+v", r, f.deploys(2))
		}
		if r := f.job(2, "v2").succeeds(); r.Rollout != nil {
			t.Errorf("a repeated job has started %+v", r.Rollout)
		}
		if r := f.job(2, "", undoing).succeeds(); r.Release != "v1" {
			t.Errorf("got %+v", r)
		}
		f.job(0, "no-package").fails(`has failed, and web keeps v1: web0 failed: handler "./deploy" failed`)
		f.ran("v2,v1,no-package,v1", "v2,v1", "v2,v1")
	})
}

func TestDeployRefusesBeforeAnyChange(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		running := f.job(0, "v2")
		f.awaitDeploy(1, hasUpdated)
		for _, release := range []string{"latest", "../x", "-rf", "a b", "$(id)"} {
			f.job(1, release).fails("release")
		}
		f.job(1, "v3", func(r *client.DeployRequest) { r.Options.PauseAfter = 9 }).fails("cannot pause after wave 9")
		f.job(1, "v3", func(r *client.DeployRequest) { r.DryRun = true }).succeeds()
		running.succeeds()

		db := func(r *client.DeployRequest) { r.Service = "db" }
		f.job(0, "v1", db).fails(`no host has a service "db"`)
		register := func(definition string) {
			_, err := f.hosts[1].agent.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
			f.must(err)
			time.Sleep(time.Second)
		}
		register(`{"name":"db","port":81,"check":{"ttl":"1h"}}`)
		f.job(0, "v1", db).fails("no handler for deploy/db/release on web1; run '" + suggest.Command("gossip service init db") + " ")
		register(`{"id":"web-2","name":"web","port":82}`)
		f.job(0, "v3").fails("web has no check on web1")
		_, err := f.client(0).RolloutStart(t.Context(), api.RolloutStartRequest{
			Key: api.DeployKey("web"), Value: []byte("v3"), Options: api.RolloutOptions{Service: "web", Deploy: true},
		})
		if !strings.Contains(fmt.Sprint(err), "no check") {
			t.Errorf("got %v", err)
		}
		f.ran("v2", "v2")
	})
}

func TestDeployLeavesMaintenanceOut(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.broken = true })
		f.must(f.maintain(0, true, false))
		r := f.job(1, "v2").succeeds()
		if m := member(*r.Rollout, 0); m.Note != "is in maintenance" || r.Hosts[0].State != api.HostMaintenance {
			t.Errorf("got %+v and %+v", m, r.Hosts)
		}
		time.Sleep(10 * time.Minute)
		if err := f.maintain(0, false, false); !strings.Contains(fmt.Sprint(err), "the release v2 is not installed") {
			t.Fatalf("got %v", err)
		}
		f.must(f.maintain(0, false, true))
		f.must(f.maintain(0, true, false))
		f.change(0, func(s *server) { s.broken = false })
		_ = f.maintain(0, false, false) // repeats the handler
		f.must(f.maintain(0, false, false))

		// A host whose maintenance ends during a deploy must not get the release in traffic.
		f.must(f.maintain(0, true, false))
		f.forget()
		running := f.job(1, "v3")
		f.awaitDeploy(1, hasUpdated)
		f.must(f.maintain(0, false, false))
		running.succeeds()
		f.ran("v3", "v3", "v3")
	})
}

func TestDeployDrainsNoSingleInstance(t *testing.T) {
	withDeploys(t, 1, func(t *testing.T, f *fleet) {
		r := f.job(0, "v2").succeeds().Rollout
		if !r.Options.NoDrain || !strings.Contains(member(*r, 0).Note, "requests will fail") || f.maxDrained > 0 {
			t.Errorf("got %+v", r)
		}
		f.add(false)
		time.Sleep(10 * time.Second)
		f.forget()
		f.job(0, "", undoing).succeeds()
		f.ran("v1", "v1")
	})
}

func TestDeployNeedsStatedDrainAfterFailover(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		_, err := f.client(0).SiteReport(t.Context(), api.SiteIdentityRequest{Datacenter: "eu", Failovers: api.ListOf("web")})
		f.must(err)
		time.Sleep(time.Second)
		f.job(1, "v2").fails("set -drain")
		start := time.Now()
		f.job(1, "v2", func(r *client.DeployRequest) { r.Options.Drain = seconds(30) }).succeeds()
		if took := time.Since(start); took < time.Minute {
			t.Errorf("two drains took %v", took)
		}
		f.job(1, "", undoing).succeeds()
		f.ran("v2,v1", "v2,v1")
	})
}

func TestFirstDeploy(t *testing.T) {
	withFleet(t, 2, "", func(t *testing.T, f *fleet) {
		r := f.job(0, "no-package").fails("without an earlier release, web0 may still run it")
		if !slices.Contains(r.Rollout.Warnings, "the service web has no earlier release, so a failure cannot be undone") {
			t.Errorf("got %q", r.Rollout.Warnings)
		}
		f.job(0, "v1").succeeds()
	})
}
