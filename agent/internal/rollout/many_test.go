package rollout_test

import (
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/service"
)

var manyServices = flag.Int("services", 35, "services of TestUndosOfManyServices; 33 exceed the limit of 0.6.0")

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
			_, err := f.hosts[0].agent.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: definition})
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
		_, err := f.hosts[0].agent.CheckUpdate(f.t.Context(), api.CheckUpdateRequest{ID: "service:" + name, Status: service.Passing})
		f.must(err)
		select {
		case <-j.done:
			return j.succeeds()
		case <-time.After(time.Second):
		}
	}
}
