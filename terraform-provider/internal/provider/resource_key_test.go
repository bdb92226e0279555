package provider

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

const (
	oldKey    = "MDEyMzQ1Njc4OTAxMjM0NQ=="
	firstKey  = "AAECAwQFBgcICQoLDA0ODw=="
	secondKey = "EBESExQVFhcYGRobHB0eHw=="
)

func fingerprint(t *testing.T, key string) string {
	t.Helper()
	id, err := keyid.Of(key)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// checkKeys checks the primary key, and all keys of the nodes.
func checkKeys(agent *fakeAgent, primary string, keys ...string) error {
	have, now := agent.Keys()
	if now != primary || !slices.Equal(slices.Sorted(maps.Keys(have)), slices.Sorted(slices.Values(keys))) {
		return fmt.Errorf("the keys are %v with the primary key %s, want %v with %s", have, now, keys, primary)
	}
	return nil
}

// newKeyCores returns an agent whose three nodes use oldKey, and cores for a key and the primary key.
func newKeyCores(t *testing.T) (agent *fakeAgent, key, primary *core) {
	agent = newFakeAgent(t, "n1", "")
	agent.SetKeys(3, oldKey, map[string]int{oldKey: 3})
	return agent, newCore(t, "gossip_key", agent.Addr()), newCore(t, "gossip_primary_key", agent.Addr())
}

func keyOf(key, version string) string {
	return fmt.Sprintf(`"key_wo": %q, "key_wo_version": %q`, key, version)
}

func primaryOf(t *testing.T, key string) string {
	return fmt.Sprintf(`"key_id": %q`, fingerprint(t, key))
}

// Only another key with another version replaces the resource.
func TestKeyVersions(t *testing.T) {
	t.Parallel()
	agent, c, _ := newKeyCores(t)
	c.applies(toCreate, keyOf(firstKey, "1"))
	c.has(attributes{"key_id": fingerprint(t, firstKey), "complete": "true"})
	c.hides(firstKey)
	c.imports(fingerprint(t, firstKey), "key_wo_version")

	c.applies(noChange, keyOf(secondKey, "1")) // as with an ephemeral key
	c.applies(toUpdate, keyOf(firstKey, "1.1"))
	if changes := agent.Requests().KeyChanges; len(changes) != 1 {
		t.Errorf("the changes are %v, want one installation", changes)
	}

	c.applies(toReplace, keyOf(secondKey, "2"))
	succeeds(t, checkKeys(agent, oldKey, oldKey, secondKey))
	c.destroys()
	succeeds(t, checkKeys(agent, oldKey, oldKey))
}

// A node that lacks the key gets that of the state, even if key_wo has a new ephemeral value.
func TestKeyRepairsDrift(t *testing.T) {
	t.Parallel()
	agent, c, _ := newKeyCores(t)
	c.applies(toCreate, keyOf(firstKey, "1"))
	for _, configured := range []string{firstKey, secondKey} {
		agent.SetKeys(3, oldKey, map[string]int{oldKey: 3, firstKey: 2})
		c.applies(toUpdate, keyOf(configured, "1"))
		if keys, _ := agent.Keys(); !maps.Equal(keys, map[string]int{oldKey: 3, firstKey: 3}) {
			t.Errorf("the keys are %v", keys)
		}
	}

	// No node has the key any more.
	agent.SetKeys(3, oldKey, map[string]int{oldKey: 3})
	c.applies(toCreate, keyOf(secondKey, "1"))
}

func TestPrimaryKey(t *testing.T) {
	t.Parallel()
	agent, _, c := newKeyCores(t)
	agent.BecomeOurs()
	both := map[string]int{oldKey: 3, firstKey: 3}
	agent.SetKeys(3, oldKey, both)
	c.applies(toCreate, primaryOf(t, firstKey))
	c.has(attributes{"consistent": "true"})
	c.imports(importedPrimary)
	c.configure().reads("gossip_keyring", "", attributes{
		"primary_id": fingerprint(t, firstKey), "key_ids.#": "2", "nodes": "3", "consistent": "true",
	})

	// A manual change is reverted. A destruction changes nothing.
	agent.SetKeys(3, oldKey, both)
	c.applies(toUpdate, primaryOf(t, firstKey))
	c.destroys()
	succeeds(t, checkKeys(agent, firstKey, oldKey, firstKey))
}

// The primary key is never removed, although a Serf agent does not report which key that is.
func TestKeyInUseIsKept(t *testing.T) {
	t.Parallel()
	agent, key, primary := newKeyCores(t)
	key.applies(toCreate, keyOf(firstKey, "1"))
	primary.applies(toCreate, primaryOf(t, firstKey))
	key.configure().reads("gossip_keyring", "", attributes{"primary_id": absent, "key_ids.#": "2", "consistent": "true"})

	key.applyFails(keyOf(secondKey, "2"), "set `create_before_destroy = true`")
	succeeds(t, checkKeys(agent, firstKey, oldKey, firstKey))
}

// If a node rejects a new key, the others must remove it, unless require_all is false.
func TestKeyPartialInstall(t *testing.T) {
	t.Parallel()
	agent, c, _ := newKeyCores(t)
	agent.RefuseKeys(map[string]string{"n3": "disk full"})
	c.applyFails(keyOf(firstKey, "1"), "- n3: disk full")
	succeeds(t, checkKeys(agent, oldKey, oldKey))

	c.applies(toCreate, keyOf(firstKey, "1")+`, "require_all": false`)
	c.has(attributes{"complete": "false"})

	agent.RefuseKeys(nil)
	c.applies(toUpdate, keyOf(firstKey, "1"))
	c.has(attributes{"complete": "true"})
}

func TestKeyRefused(t *testing.T) {
	t.Parallel()
	address := newFakeAgent(t, "n1", "").Addr()
	c := newCore(t, "gossip_key", address)
	c.planFails(``, "Set either key_wo or generate")
	c.planFails(keyOf("%%%", "1"), "not standard base64")
	c.planFails(keyOf("AAEC", "1"), "it has 3 bytes")
	c.planFails(`"key_wo": "`+firstKey+`"`, "key_wo_version")
	newCore(t, "gossip_primary_key", address).planFails(`"key_id": "abc"`, "not a fingerprint of a gossip key")

	c.applyFails(`"generate": true`, "gossip is not encrypted")
	c.configure().readFails("gossip_keyring", "", "gossip is not encrypted")
}

// If a failed installation cannot be undone, the resource is saved, and the next apply removes its key.
func TestKeyThatIsLeftBehind(t *testing.T) {
	t.Parallel()
	agent, c, _ := newKeyCores(t)
	agent.RefuseKeys(map[string]string{"n3": "disk full"})
	agent.Fail(api.CommandRemoveKey, "disk full")
	c.applyFails(keyOf(firstKey, "1"), "disk full")

	agent.RefuseKeys(nil)
	agent.Fail(api.CommandRemoveKey, "")
	c.applies(toReplace, keyOf(secondKey, "1"))
	succeeds(t, checkKeys(agent, oldKey, oldKey, secondKey))
}

// While a node would lose contact, no key is used or removed, unless require_all is false.
func TestKeyChangesWithAbsentNode(t *testing.T) {
	t.Parallel()
	agent, key, primary := newKeyCores(t)
	agent.BecomeOurs()
	key.applies(toCreate, keyOf(firstKey, "1"))
	agent.SetKeys(3, oldKey, map[string]int{oldKey: 3, firstKey: 3, secondKey: 3})
	agent.RiskKeys(api.KeyRisk{Member: "n2", Reason: api.KeyMemberAbsent, Text: "has failed"})

	primary.applyFails(primaryOf(t, secondKey), "n2: has failed")
	wantError(t, key.apply(nil), "n2: has failed")
	succeeds(t, checkKeys(agent, oldKey, oldKey, firstKey, secondKey))

	const force = `, "require_all": false`
	primary.applies(toCreate, primaryOf(t, secondKey)+force)
	key.applies(toUpdate, keyOf(firstKey, "1")+force)
	key.destroys()
	succeeds(t, checkKeys(agent, secondKey, oldKey, secondKey))
	wantError(t, primary.warnings.String(), "n2")
	wantError(t, key.warnings.String(), "n2")
}

// Terraform generates a configuration without a key for an import. It changes nothing.
func TestImportedKeyNeedsNoArguments(t *testing.T) {
	t.Parallel()
	_, c, _ := newKeyCores(t)
	imported, errs := c.tryImport(fingerprint(t, oldKey))
	if errs != "" {
		t.Fatal(errs)
	}
	c.state["this"] = imported
	c.plans(noChange, "")
}
