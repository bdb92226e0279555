package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

const (
	firstPeer  = "web-1/10.0.0.2:7946"
	secondPeer = "web-2/10.0.0.3:7946"
)

func textSet(texts ...string) tftypes.Value {
	var values []tftypes.Value
	for _, s := range texts {
		values = append(values, text(s))
	}
	return tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, values)
}

// requiring returns a gossip_join with require_all.
func requiring(timeout string, peers ...string) map[string]block {
	kinds := map[string]tftypes.Type{}
	values := map[string]tftypes.Value{}
	for _, name := range []string{"create", "update", "delete"} {
		kinds[name] = tftypes.String
		values[name] = text(timeout)
	}
	return map[string]block{"j": {arguments: map[string]tftypes.Value{
		"peers":       textSet(peers...),
		"require_all": tftypes.NewValue(tftypes.Bool, true),
		"timeouts":    tftypes.NewValue(tftypes.Object{AttributeTypes: kinds}, values),
	}}}
}

// listPeers lists the first peer as alive, and the second with a status.
func listPeers(a *fakeAgent, second string) {
	a.SetMembers(fakeMember("web-1", "10.0.0.2", 7946, "alive", nil), fakeMember("web-2", "10.0.0.3", 7946, second, nil))
}

// wantWarning applies a configuration, which must succeed with the warning, or with none for "".
func (c *core) wantWarning(blocks map[string]block, want string) {
	c.t.Helper()
	c.warnings.Reset()
	if errs := c.apply(blocks); errs != "" {
		c.t.Fatal(errs)
	}
	if got := c.warnings.String(); (got == "") != (want == "") || !strings.Contains(got, want) {
		c.t.Errorf("got the warnings %q, want %q", got, want)
	}
}

func TestJoinWarnsOfMissingPeers(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	a.Kill(secondPeer)
	c := newCore(t, "gossip_join", a.Addr())
	config := c.fromJSON("{" + bothPeers + `, "min_contacted": 1}`)

	c.wantWarning(config, secondPeer+": Failed to join")
	c.wantWarning(config, secondPeer+": not a member")
	listPeers(a, "alive")
	c.wantWarning(config, "")
	listPeers(a, "left")
	c.wantWarning(config, secondPeer+": left")
	if n := a.Calls(api.CommandJoin); n != 2 {
		t.Errorf("got %d joins, want only the two of the first apply", n)
	}
}

// The fake agent lists each peer that it has joined under another address, as behind NAT.
func TestJoinAcceptsForwardedAddress(t *testing.T) {
	t.Parallel()
	c := newCore(t, "gossip_join", newFakeAgent(t, "n1", "").Addr())
	config := map[string]block{"j": {arguments: map[string]tftypes.Value{"peers": textSet("10.0.0.2", "127.0.0.1")}}}
	c.wantWarning(config, "")
	c.wantWarning(config, "")
}

func TestJoinRequiresAll(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	c := newCore(t, "gossip_join", a.Addr())
	wantFailure := func(cause string) {
		t.Helper()
		errs := c.apply(requiring("1ms", firstPeer, secondPeer))
		if !strings.Contains(errs, secondPeer+": "+cause) || strings.Contains(errs, firstPeer) {
			t.Fatalf("got %q, want only the second peer with %q", errs, cause)
		}
	}

	// The second machine does not boot, but its predecessor is still listed. Both a creation and an
	// update fail.
	listPeers(a, "alive")
	a.Kill(secondPeer)
	wantFailure("Failed to join")
	c.wantWarning(requiring("1m", firstPeer), "")
	wantFailure("Failed to join")

	// It boots during the next apply.
	joins := a.Calls(api.CommandJoin)
	a.AfterCalls(api.CommandJoin, 3, func() { a.Revive(secondPeer) })
	c.wantWarning(requiring("1m", firstPeer, secondPeer), "")
	c.wantWarning(requiring("1m", firstPeer, secondPeer), "")
	if n := a.Calls(api.CommandJoin) - joins; n != 3 {
		t.Errorf("got %d joins, want one of the first peer and two of the second", n)
	}

	// It fails later, and another agent answers at its address. It can still be removed.
	listPeers(a, "failed")
	wantFailure("it has answered, but")
	c.wantWarning(requiring("1m", firstPeer), secondPeer+": failed")
	c.wantWarning(requiring("1m", firstPeer), "")
}
