package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

func clusterBlock(name string, imported bool, timeout string) block {
	return storeBlock(name, fakeStore, imported, timeout)
}

func storeBlock(name, store string, imported bool, timeout string) block {
	of := func(values map[string]tftypes.Value) tftypes.Value {
		kinds := map[string]tftypes.Type{}
		for name, v := range values {
			kinds[name] = v.Type()
		}
		return tftypes.NewValue(tftypes.Object{AttributeTypes: kinds}, values)
	}
	return block{arguments: map[string]tftypes.Value{
		"invitation": of(map[string]tftypes.Value{
			"cluster": text(name), "store_id": text(store), "key_id": tftypes.NewValue(tftypes.String, nil),
			"imported": tftypes.NewValue(tftypes.Bool, imported),
		}),
		"timeouts": of(map[string]tftypes.Value{"create": text(timeout)}),
	}}
}

// waitingAgent returns an agent of the cluster prod that is not ready.
func waitingAgent(t *testing.T) (*fakeAgent, *core) {
	a := newFakeAgent(t, "n1", "")
	a.mu.Lock()
	a.ours, a.doubt = true, &api.Confidence{Evidence: "it waits for the founding"}
	a.mu.Unlock()
	return a, newCore(t, "gossip_cluster", a.Addr())
}

func (a *fakeAgent) setDoubt(doubt *api.Confidence) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.doubt = doubt
}

func wantFoundings(t *testing.T, a *fakeAgent, want int) {
	t.Helper()
	if got := a.Calls(api.CommandClusterFound); got != want {
		t.Fatalf("%d requests to found, want %d", got, want)
	}
}

func TestClusterFoundsOnce(t *testing.T) {
	t.Parallel()
	a, c := waitingAgent(t)
	c.fails(clusterBlock("staging", false, "1m"), `belongs to the cluster "prod"`)
	c.fails(storeBlock("prod", "new", false, "1m"), "not started with this invitation")
	wantFoundings(t, a, 0)
	a.Fail(api.CommandClusterFound, "a seed refuses it")
	c.fails(clusterBlock("prod", false, "1m"), "a seed refuses it")
	a.Fail(api.CommandClusterFound, "")

	a.Drop(api.CommandHandshake, 2) // a tunnel to a host that boots
	a.AfterCalls(api.CommandMembers, 2, func() { a.setDoubt(nil) })
	c.succeeds(clusterBlock("prod", false, "1m"))
	if wantFoundings(t, a, 2); a.Calls(api.CommandMembers) != 2 || c.warnings.Len() > 0 {
		t.Errorf("it has not waited until the agent is ready: %s", &c.warnings)
	}

	// The host is replaced, and cut off.
	a.Rebuild("n2")
	a.setDoubt(&api.Confidence{})
	c.succeeds(clusterBlock("prod", false, "1m"))
	c.succeeds(clusterBlock("prod", false, "2m"))
	c.succeeds(clusterBlock("other", false, "2m"))
	wantFoundings(t, a, 2)
}

func TestImportedClusterIsNeverFounded(t *testing.T) {
	t.Parallel()
	a, c := waitingAgent(t)
	c.fails(clusterBlock("prod", true, "2s"), "waits for the founding")
	a.setDoubt(nil)
	c.succeeds(clusterBlock("prod", true, "1m"))
	wantFoundings(t, a, 0)
}

func TestClusterIsSavedOnceItIsFounded(t *testing.T) {
	t.Parallel()
	for failure, want := range map[string]string{"": "waits for the founding", "it is founded, but the disk is full": "disk is full"} {
		a, c := waitingAgent(t)
		a.Fail(api.CommandClusterFound, failure)
		c.succeeds(clusterBlock("prod", false, "2s"))
		c.succeeds(clusterBlock("prod", false, "2s"))
		if wantFoundings(t, a, 1); !strings.Contains(c.warnings.String(), want) {
			t.Errorf("the warnings are %q, want %q", &c.warnings, want)
		}
	}
}
