package provider

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

// silence points the provider to a host that does not answer.
func (c *core) silence() {
	c.address = silentAddr(c.t)
	c.settings = noRetries + `, "request_timeout": "50ms"`
}

// Only a silent host lets a plan say that nothing has changed, because the apply may replace that host.
func TestRefreshWithoutAgent(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "n1", func(cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
	for kind, tt := range map[string]struct {
		address, arguments string
		destroys           bool // without an agent
	}{
		"gossip_entry":            {a.RPCAddr(), `"key": "k", "value": "v"`, false},
		"gossip_external_service": {a.RPCAddr(), `"node": "rds", "name": "db", "address": "127.0.0.1"`, false},
		"gossip_key":              {a.RPCAddr(), keyOf(numberedKey(1), "1"), false},
		"gossip_tags":             {a.RPCAddr(), `"tags": {"a": "b"}`, false},
		"gossip_primary_key":      {a.RPCAddr(), primaryOf(t, numberedKey(0)), true},
		"gossip_join":             {newFakeAgent(t, "n1", "").Addr(), onePeer, true},
	} {
		c := newCore(t, kind, tt.address)
		c.applies(toCreate, tt.arguments)

		c.silence()
		c.plans(noChange, tt.arguments)
		wantError(t, c.warnings.String(), "last known state")

		c.address = loopback.Addr(t) // the port refuses
		c.settings = noRetries
		if tt.destroys {
			c.plans(toUpdate, tt.arguments)
			c.destroys()
		} else {
			c.planFails(tt.arguments, "`-refresh=false`")
		}
	}
}

// With several addresses, one dead host must not hide that the others answer.
func TestRefreshWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	_, c := newEntryCore(t)
	c.applies(toCreate, `"key": "k", "value": "v"`)
	for second, fails := range map[string]bool{silentAddr(t): false, loopback.Addr(t): true} {
		var errs strings.Builder
		addresses := fmt.Sprintf(`"addresses": [%q, %q], "request_timeout": %q`, silentAddr(t), second, max(300*time.Millisecond, errno.RefusalWait))
		c.read(serveWith(t, fields(addresses, noRetries)), c.state["this"], &errs)
		if (errs.Len() > 0) != fails {
			t.Errorf("%s: got the errors %q", second, &errs)
		}
	}
}

func TestImportWithoutAgentFails(t *testing.T) {
	t.Parallel()
	key, _ := keyid.Of(numberedKey(0))
	for kind, id := range map[string]string{
		"gossip_deploy": "web", "gossip_entry": "k", "gossip_external_service": "rds/db", "gossip_join": "n1",
		"gossip_key": key, "gossip_primary_key": importedPrimary, "gossip_tags": "n1",
	} {
		_, errs := newCore(t, kind, loopback.Addr(t)).tryImport(id)
		if !strings.Contains(errs, "Check that the agent is running") {
			t.Errorf("the errors of %s are %q", kind, errs)
		}
	}
}

// Only a resource that has left something on the agent needs it to be destroyed.
func TestDestroyWithoutAgent(t *testing.T) {
	t.Parallel()
	agent, key, primary := newKeyCores(t)
	tags := newCore(t, "gossip_tags", agent.Addr())
	key.applies(toCreate, keyOf(firstKey, "1"))
	primary.applies(toCreate, primaryOf(t, oldKey))
	tags.applies(toCreate, `"tags": {"role": "web"}`)

	agent.Stop()
	primary.destroys()
	for _, c := range []*core{key, tags} {
		wantError(t, c.applyPlan([]step{{name: "this", destroy: true, old: c.state["this"]}}), "Check that the agent is running")
		if len(c.state) != 1 {
			t.Errorf("%s is no longer in the state", c.kind)
		}
	}
}
