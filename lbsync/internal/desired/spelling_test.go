package desired_test

import (
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

// spelled returns a live member that has registered a service with this name.
func spelled(node, addr, name string, tags ...string) api.Member {
	return offering(member(node, addr, "alive", tags...),
		service.Instance{ID: name, Name: name, Port: 80, Weight: 100, Status: service.Passing})
}

func TestCaseOfAServiceIsIgnored(t *testing.T) {
	t.Parallel()
	other := spelled("a", "10.0.0.1", "Web")
	critical := spelled("b", "10.0.0.2", "web")
	critical.Registered[0].Status = service.Critical
	both := spelled("b", "10.0.0.2", "web")
	both.Registered = append(both.Registered,
		service.Instance{ID: "Web", Name: "Web", Port: 81, Weight: 100, Status: service.Passing})

	for name, tt := range map[string]struct {
		beside api.Member
		want   string
	}{
		"no exact name":      {member("b", "10.0.0.2", "alive", "svc:WEB=81"), "a=10.0.0.1:80 b=10.0.0.2:81"},
		"registered":         {spelled("b", "10.0.0.2", "web"), "a=10.0.0.1:80 b=10.0.0.2:80"},
		"critical":           {critical, "a=10.0.0.1:80 b=10.0.0.2:80+drain"},
		"in a tag":           {member("b", "10.0.0.2", "alive", "svc:web=81"), "a=10.0.0.1:80 b=10.0.0.2:81"},
		"on a failed member": {member("b", "10.0.0.2", "failed", "svc:web=81"), "a=10.0.0.1:80"},
		"both on one member": {both, "a=10.0.0.1:80 b=10.0.0.2:80 b-Web=10.0.0.2:81"},
		"beside its role":    {spelled("b", "10.0.0.2", "Web", "role=web"), "a=10.0.0.1:80 b=10.0.0.2:80"},
	} {
		if got := summary(desired.Evaluate(webSpec, []api.Member{other, tt.beside})); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
	if got := desired.ServerNames(webSpec, other, []string{"Web"}); !slices.Equal(got, []string{"a"}) {
		t.Errorf("a drain concerns the servers %q", got)
	}
}

func TestTwoBlocksKeepTheirSpellingsApart(t *testing.T) {
	t.Parallel()
	members := []api.Member{spelled("a", "10.0.0.1", "Web"), spelled("b", "10.0.0.2", "Web", "svc:web=81")}
	for name, want := range map[string]string{"web": "b=10.0.0.2:81", "Web": "a=10.0.0.1:80 b=10.0.0.2:80"} {
		spec := desired.Spec{Name: name, Published: name, ExactCase: true}
		if got := summary(desired.Evaluate(spec, members)); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// Consul's list of services omits such a name.
func TestRoleThatCannotBeRegistered(t *testing.T) {
	t.Parallel()
	spec := desired.Spec{Name: "both", Published: "web,db"}
	members := []api.Member{member("a", "10.0.0.1", "alive", "role=web,db", "port=80")}
	if got := summary(desired.Evaluate(spec, members)); got != "a=10.0.0.1:80" {
		t.Errorf("got %q", got)
	}
}
