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

func TestCaseCountsOnlyIfAMemberHasTheExactName(t *testing.T) {
	t.Parallel()
	other := spelled("a", "10.0.0.1", "Web")
	for name, tt := range map[string]struct {
		beside api.Member
		want   string
	}{
		"no exact name":      {member("b", "10.0.0.2", "alive", "svc:WEB=81"), "a=10.0.0.1:80 b=10.0.0.2:81"},
		"registered":         {spelled("b", "10.0.0.2", "web"), "b=10.0.0.2:80"},
		"in a tag":           {member("b", "10.0.0.2", "alive", "svc:web=81"), "b=10.0.0.2:81"},
		"on a failed member": {member("b", "10.0.0.2", "failed", "svc:web=81"), ""},
	} {
		if got := summary(desired.Evaluate(webSpec, []api.Member{other, tt.beside})); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}

	separate := webSpec
	separate.ExactCase = true
	if got := summary(desired.Evaluate(separate, []api.Member{other})); got != "" {
		t.Errorf("beside a block for Web, web has the servers %q", got)
	}
	if got := desired.ServerNames(webSpec, other, []string{"Web"}); !slices.Equal(got, []string{"a"}) {
		t.Errorf("a drain concerns the servers %q", got)
	}
}

// The exact name counts on a member that the block does not select, too. Guards may then keep the
// former servers, whose instances still exist.
func TestExactNameAppears(t *testing.T) {
	t.Parallel()
	spec := webSpec
	spec.Tags = []desired.Match{{Key: "zone", Exact: "a"}}
	other := spelled("a", "10.0.0.1", "Web", "zone=a")

	before := desired.NewIndex([]api.Member{other, member("b", "10.0.0.2", "alive")})
	srv, listed := before.Evaluate(spec).Server("a")
	after, changes := before.Update([]api.Member{other, spelled("b", "10.0.0.2", "web")})
	if got := summary(after.Evaluate(spec)); !listed || !changes.Affect(spec) || got != "" {
		t.Errorf("listed before: %t; affected: %t; servers: %q", listed, changes.Affect(spec), got)
	}
	if after.Deregistered(spec, srv.Server) {
		t.Error("the former server counts as deregistered")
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
