package provider

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// writeEntry changes an entry as another client would; an empty value deletes it.
func writeEntry(t *testing.T, c *client.Client, key, value string) func() {
	return func() {
		t.Helper()
		if _, err := c.KVWrite(t.Context(), api.KVWrite{Key: key, Value: []byte(value), Delete: value == ""}); err != nil {
			t.Fatal(err)
		}
	}
}

// checkEntry checks the value on the agent; "" means that the entry must not exist.
func checkEntry(t *testing.T, c *client.Client, key, want string) error {
	e, ok, err := c.KVGetStable(t.Context(), key)
	if err != nil || ok != (want != "") || string(e.Value) != want {
		return fmt.Errorf("entry %s is %q (exists: %v, %v), want %q", key, e.Value, ok, err, want)
	}
	return nil
}

// newEntryCore returns another client of an agent, and a core for its entries.
func newEntryCore(t *testing.T) (*client.Client, *core) {
	a := agenttest.Start(t, "kv-1", nil)
	return agenttest.Dial(t, a), newCore(t, "gossip_entry", a.RPCAddr())
}

// The entry follows the configuration, also after other clients have changed or deleted it.
func TestEntry(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	const hello = `"key": "app/motd", "value": "hello"`
	c.applies(toCreate, hello)
	c.imports("app/motd")

	writeEntry(t, other, "app/motd", "changed")()
	c.applies(toUpdate, hello)
	succeeds(t, checkEntry(t, other, "app/motd", "hello"))

	writeEntry(t, other, "app/motd", "")()
	c.applies(toCreate, hello)
	c.applies(toUpdate, `"key": "app/motd", "value_base64": "/wE="`)
	succeeds(t, checkEntry(t, other, "app/motd", "\xff\x01"))

	c.applies(toReplace, `"key": "app/other", "value": "hello"`)
	writeEntry(t, other, "app/logo", "\xff\x00")()
	writeEntry(t, other, "outside", "1")()
	c.configure().reads("gossip_entries", `"prefix": "app/"`, attributes{
		"keys.#": "2", "values.app/other": "hello", "values_base64.app/logo": "/wA=",
		"versions.app/other": flatten(t, c.state["this"].value)["version"],
	})

	c.destroys()
	succeeds(t, checkEntry(t, other, "app/other", ""))
}

// An entry that another client has written is never overwritten without notice.
func TestEntryConflict(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	writeEntry(t, other, "k", "theirs")()
	c.applyFails(`"key": "k", "value": "mine"`, "terraform import gossip_entry.NAME 'k'")

	writeEntry(t, other, "k", "")()
	c.applies(toCreate, `"key": "k", "value": "mine"`)
	succeeds(t, checkEntry(t, other, "k", "mine"))

	c.afterPlan = writeEntry(t, other, "k", "theirs")
	c.applyFails(`"key": "k", "value": "mine 2"`, `the entry "k" has changed since the plan: it has version`)
	succeeds(t, checkEntry(t, other, "k", "theirs"))

	c.afterPlan = writeEntry(t, other, "k", "")
	c.applyFails(`"key": "k", "value": "mine 2"`, "was deleted since the plan")

	c.afterPlan = writeEntry(t, other, "k", "theirs")
	c.applies(toCreate, `"key": "k", "value": "mine 3", "overwrite": true`)
	succeeds(t, checkEntry(t, other, "k", "mine 3"))
}

// Consul's clients would not find the key. One that exists stays usable in each way.
func TestKeyWithALeadingSlash(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	value := func(v string) string { return fmt.Sprintf(`"key": "/shop/x", "value": %q`, v) }
	c.planFails(value("1"), `use the key "shop/x"`)
	c.applies(toCreate, `"key": "shop/x", "value": "1"`)
	c.planFails(value("1"), `use the key "shop/x"`)

	writeEntry(t, other, "/shop/x", "1")()
	imported, errs := c.tryImport("/shop/x")
	if errs != "" {
		t.Fatal(errs)
	}
	c.state["this"] = imported
	c.applies(noChange, value("1"))
	c.applies(toUpdate, value("2"))
	c.taint()
	c.applies(toReplace, value("3"))
	clear(c.state)
	c.applies(toCreate, value("4")+`, "overwrite": true`)
	c.destroys()
	succeeds(t, checkEntry(t, other, "/shop/x", ""))
}

// A destroy would delete an adopted entry, so an equal value is a conflict, too.
func TestEntryWithAnEqualValueIsNotAdopted(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	writeEntry(t, other, "k", "v")()
	c.applyFails(`"key": "k", "value": "v"`, "terraform import gossip_entry.NAME 'k'")
	if errs := c.apply(nil); errs != "" {
		t.Fatal(errs)
	}
	succeeds(t, checkEntry(t, other, "k", "v"))
}

// The value of value_wo is never in the state, but changes of it on the agent are found.
func TestEntrySecret(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	expect := func(want effect, value, version, stored string) {
		t.Helper()
		c.applies(want, fmt.Sprintf(`"key": "secret", "value_wo": %q, "value_wo_version": %q`, value, version))
		c.hides("sesame")
		succeeds(t, checkEntry(t, other, "secret", stored))
	}

	expect(toCreate, "sesame-1", "1", "sesame-1")
	expect(noChange, "sesame-2", "1", "sesame-1")
	expect(toUpdate, "sesame-2", "2", "sesame-2")
	writeEntry(t, other, "secret", "sesame-3")()
	expect(toUpdate, "sesame-2", "2", "sesame-2")
}

// watchDeletion returns a function that expects that an entry has existed ever since this call.
func watchDeletion(t *testing.T, c *client.Client, key string) (wantNone func()) {
	t.Helper()
	before, _, err := c.KVGetStable(t.Context(), key)
	succeeds(t, err)
	return func() {
		t.Helper()
		if now, ok, err := c.KVGetStable(t.Context(), key); !ok || now.Created != before.Created {
			t.Errorf("%s was deleted: it was %+v, and is %+v, %v", key, before, now, err)
		}
	}
}

// taint marks the resource as Terraform does after a failed creation.
func (c *core) taint() {
	this := c.state["this"]
	this.tainted = true
	c.state["this"] = this
}

// A replacement with the same key overwrites the entry. If its second half fails, the next apply
// completes it. If that half never runs, no state has the entry, and it must be imported.
func TestEntryReplacement(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	value := func(v string) string { return fmt.Sprintf(`"key": "k", "value": %q`, v) }
	c.applies(toCreate, value("1"))
	wantNoDeletion := watchDeletion(t, other, "k")
	c.taint()
	c.applies(toReplace, value("2"))

	c.taint()
	succeeds(t, other.KVFreeze(t.Context(), true, "a test"))
	c.applyFails(value("3"), "could not be written")
	succeeds(t, other.KVFreeze(t.Context(), false, ""))
	c.applies(toReplace, value("4"))

	c.taint()
	firstHalf := c.plans(toReplace, value("4"))
	firstHalf[0].create = false
	if errs := c.applyPlan(firstHalf); errs != "" {
		t.Fatal(errs)
	}
	c.applyFails(value("4"), "terraform import gossip_entry.NAME 'k'")
	imported, errs := c.tryImport("k")
	if errs != "" {
		t.Fatal(errs)
	}
	c.state["this"] = imported
	c.applies(noChange, value("4"))
	wantNoDeletion()

	// The plan has not shown this value.
	c.taint()
	c.afterPlan = writeEntry(t, other, "k", "theirs")
	c.applyFails(value("5"), "has changed since the plan")
	succeeds(t, checkEntry(t, other, "k", "theirs"))
	c.destroys()
	succeeds(t, checkEntry(t, other, "k", ""))
}

func TestEntryKeepsItsFlags(t *testing.T) {
	t.Parallel()
	other, c := newEntryCore(t)
	_, err := other.KVWrite(t.Context(), api.KVWrite{Key: "k", Value: []byte("0"), Flags: 64})
	succeeds(t, err)
	imported, errs := c.tryImport("k")
	if errs != "" {
		t.Fatal(errs)
	}
	c.state["this"] = imported
	wantFlags := func(key string, want uint64) {
		t.Helper()
		if e, ok, err := other.KVGetStable(t.Context(), key); !ok || e.Flags != want {
			t.Errorf("the entry is %+v, %v; want the flags %d", e, err, want)
		}
	}

	c.applies(toUpdate, `"key": "k", "value": "1"`)
	wantFlags("k", 64)
	c.applies(toUpdate, `"key": "k", "value": "2", "rollout": {"names": ["kv-1"], "no_drain": true, "watch": "0s", "force": true}`)
	wantFlags("k", 64)
	c.taint()
	c.applies(toReplace, `"key": "k", "value": "3"`)
	wantFlags("k", 64)
	c.applies(toReplace, `"key": "other", "value": "3"`)
	wantFlags("other", 0)
}
