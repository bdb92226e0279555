package rollouts

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestDeploysNameAFailedRollback(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.slowDown(0, 90*time.Second)
		f.job(1, "v2").fails("web0")
		list := f.deploys(1).Deploys
		if !slices.Equal(list[0].ReturnFailed, []string{"web0"}) || list[1].ReturnFailed != nil {
			t.Errorf("got %+v", list)
		}
	})
}

func TestRetire(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		cl := f.client(0)
		for i, s := range f.hosts {
			if err := cl.DeployRetire(t.Context(), "web"); err == nil || !strings.Contains(err.Error(), "is still on "+name(i)) {
				t.Fatalf("with hosts: %v", err)
			}
			_, err := s.agent.Session().ServiceDeregister(t.Context(), api.ServiceDeregisterRequest{ID: "web"})
			f.must(err)
			time.Sleep(3 * time.Second)
		}
		if list, err := cl.DeployList(t.Context()); err != nil || len(list) != 1 || list[0].Release != "v1" || len(list[0].Hosts) > 0 {
			t.Fatalf("without hosts: %+v, %v", list, err)
		}
		f.must(cl.DeployRetire(t.Context(), "web"))
		time.Sleep(time.Second)
		if s := f.deploys(1); s.Release != "" || s.Protected {
			t.Errorf("afterwards: %+v", s)
		}
		if err := cl.DeployRetire(t.Context(), "wbe"); err == nil {
			t.Error("a mistyped name is no error")
		}
	})
}
