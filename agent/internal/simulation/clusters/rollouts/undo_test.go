package rollouts

import (
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/service"
)

func TestUndoContinuesPastAFullDisk(t *testing.T) {
	for _, full := range []int{0, 3} {
		t.Run(name(full), func(t *testing.T) {
			withDeploys(t, 4, func(t *testing.T, f *fleet) {
				f.job(1, "v2").succeeds()
				f.forget()
				f.change(full, func(s *server) { s.full = true })
				r := f.job(1, "", undoing).fails(name(full)).Rollout
				m := member(*r, full)
				if r.State != api.RolloutPromoted || m.Phase != api.PhaseFailed || !strings.Contains(m.Error, "no space") {
					t.Errorf("got %+v", r)
				}
				time.Sleep(3 * time.Second)
				if s := f.deploys(2); s.Deploys[0].Reason != "it has failed on "+name(full) || !s.Hosts[full].Serves {
					t.Errorf("got %+v", s)
				}
				want := []string{"v1", "v1", "v1", "v1"}
				want[full] = ""
				f.ran(want...)
				f.change(full, func(s *server) { s.full = false })
				f.key = api.DeployKey("web")
				f.settles("v1", 1)
			})
		})
	}
}

func TestUndoCoversAllHosts(t *testing.T) {
	withDeployKey(t, 3, "v1", func(_ *testing.T, f *fleet) {
		f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Members, o.Force = []string{"web0"}, true })
		f.result(0, api.RolloutPromoted, "")
		f.settles("v2", 1)
		f.forget()
		f.job(0, "", undoing).succeeds()
		f.ran("v1", "v1", "v1")
	})
}

func TestRepeatedJobBreaksNoFurtherHost(t *testing.T) {
	withDeploys(t, 3, func(_ *testing.T, f *fleet) {
		first := f.job(1, "500")
		f.key = api.DeployKey("web")
		f.await(1, inPhase(0, api.PhaseVerifying))
		f.change(0, func(s *server) { s.dead = true })
		first.fails("web0")
		f.job(1, "500").fails("web0")
		f.job(1, "500").fails("web0")
		f.ran("500,v1,500,v1,500,v1", "", "")
	})
}

func TestUndoAfterRepairsAndRestarts(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		deploy := f.start(0, "v2", asDeploy)
		f.result(0, api.RolloutPromoted, "")
		plans := func(id, refusal string) {
			t.Helper()
			r, err := f.client(0).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: f.key, ID: id, DryRun: true})
			if refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)) ||
				refusal == "" && (err != nil || r.Undoes != deploy.ID || r.Options.Repair || r.Options.Restart || r.Total != 2) {
				t.Fatalf("got %+v, %v", r, err)
			}
		}
		for _, state := range []api.RolloutState{api.RolloutRolledBack, api.RolloutPromoted} {
			f.change(1, func(s *server) { s.root.drift, s.dead = api.DifferenceStopped, state != api.RolloutPromoted })
			time.Sleep(3 * time.Second)
			f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Repair = true })
			f.result(0, state, "")
			plans("", "")
		}
		restart := f.start(0, "v2", asDeploy, func(o *api.RolloutOptions) { o.Restart = true })
		plans("", "has not ended")
		f.result(0, api.RolloutPromoted, "")
		plans("", "to install v1, repeat the command with -id "+deploy.ID)
		plans(deploy.ID, "")
		plans(restart.ID, "")
	})
}

func TestUndosOfManyServices(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	withFleet(t, 0, "", func(t *testing.T, f *fleet) {
		root, random := new(installer), make([]byte, bundle.MaxValue-1024)
		_, _ = rand.Read(random)
		for i := range *manyServices {
			root.services = append(root.services, fmt.Sprint("app", i))
		}
		f.add(false, func(s *server) { s.root = root })
		var first []bundle.HostKey
		for _, name := range root.services {
			definition := fmt.Appendf(nil, `{"name":%q,"port":81,"check":{"ttl":"24h"}}`, name)
			_, err := f.hosts[0].agent.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: definition})
			f.must(err)
			key, err := bundle.NewKey(name)
			f.must(err)
			if first == nil {
				first = []bundle.HostKey{key.Host()}
			}
			f.change(0, func(*server) { root.keys = append([]bundle.HostKey{key.Host()}, first...) })
			time.Sleep(time.Second)
			files := f.files(key, "a="+string(random))
			f.deployPassing(0, name, "v1", files)
			f.deployPassing(0, name, "v2", files)
		}
		resp, err := f.client(0).Doctor(t.Context(), api.DoctorRequest{Node: name(0)})
		f.must(err)
		warns := slices.ContainsFunc(resp.Local, func(f api.Finding) bool { return f.Code == codes.UndoSpace })
		if warns && *manyServices <= 200 || !warns && *manyServices >= 210 {
			t.Errorf("the doctor finds %+v", resp.Local)
		}

		f.add(false)
		harness.Within(t, time.Minute, time.Second, func() error {
			_, err := f.client(1).RolloutList(t.Context(), "")
			return err
		})
		if r := f.deployPassing(1, "app0", "", undoing); r.Release != "v1" {
			t.Errorf("the oldest undo, from a new host, has brought %q", r.Release)
		}
	})
}

// deployPassing deploys another service of the first host, and passes its check meanwhile.
func (f *fleet) deployPassing(i int, name, release string, change func(*client.DeployRequest)) client.DeployResult {
	j := f.job(i, release, change, func(r *client.DeployRequest) { r.Service, r.Options.Watch = name, seconds(0) })
	for {
		_, err := f.hosts[0].agent.Session().CheckUpdate(f.t.Context(), api.CheckUpdateRequest{ID: "service:" + name, Status: service.Passing})
		f.must(err)
		select {
		case <-j.done:
			return j.succeeds()
		case <-time.After(time.Second):
		}
	}
}

func TestUndoAfterRolloutsOfOtherKeys(t *testing.T) {
	withFleet(t, 1, "v1", func(_ *testing.T, f *fleet) {
		quick := func(o *api.RolloutOptions) { o.Watch, o.NoDrain = seconds(0), true }
		f.start(0, "v2", quick)
		f.result(0, api.RolloutPromoted, "")
		for i := range 25 {
			req := request(strings.Repeat("x", 200<<10), quick)
			req.Key = fmt.Sprint("other/", i)
			req.Options.Force = true // no handler has the key
			_, err := f.client(0).RolloutStart(f.t.Context(), req)
			f.must(err)
			time.Sleep(3 * time.Second)
		}
		f.undo(0)
		f.result(0, api.RolloutPromoted, "")
		f.settles("v1", 1)
	})
}

func TestUndoBelongsToItsRelease(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		afterUndo := func(want bool) {
			t.Helper()
			f.change(2, func(s *server) {
				if s.root.last.AfterUndo != want {
					t.Errorf("the last order is %+v", s.root.last)
				}
			})
		}
		restart := func(r *client.DeployRequest) { r.Options.Restart = true }
		f.job(0, "v2").succeeds()
		f.job(0, "", undoing).succeeds()
		f.add(false, func(s *server) { s.root = new(installer) })
		time.Sleep(20 * time.Second) // virtual
		afterUndo(true)
		f.job(0, "", restart).succeeds()
		afterUndo(true)
		f.job(0, "v3").succeeds()
		f.job(0, "", restart).succeeds()
		afterUndo(false)
	})
}

var manyServices = flag.Int("services", 35, "services of TestUndosOfManyServices")
