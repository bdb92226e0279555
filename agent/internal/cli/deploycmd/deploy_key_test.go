package deploycmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
)

func TestOtherKeysText(t *testing.T) {
	t.Parallel()
	key, err := bundle.NewKey("web")
	if err != nil {
		t.Fatal(err)
	}
	_, header, err := key.Seal("v1", []bundle.File{{Name: "a"}})
	if err != nil {
		t.Fatal(err)
	}
	hosts := []api.DeployHost{
		{Name: "web-1", Accepts: &api.Acceptance{Keys: []string{"0a1b", header.Key}}},
		{Name: "web-2", Accepts: &api.Acceptance{Keys: []string{header.Key}}},
		{Name: "web-3", State: api.HostDown},
	}
	got := otherKeysText(api.DeployStatus{Service: "web", Files: header.ID().Files, Hosts: hosts})
	if !strings.Contains(got, "accepted on web-1.") || !strings.Contains(got, "init web -remove-key 0a1b'") || strings.Contains(got, header.Key) {
		t.Errorf("with an old key: got %q", got)
	}
	for name, status := range map[string]api.DeployStatus{
		"after its removal":               {Files: header.ID().Files, Hosts: hosts[1:]},
		"before the first signed release": {Hosts: hosts},
	} {
		if got := otherKeysText(status); got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
