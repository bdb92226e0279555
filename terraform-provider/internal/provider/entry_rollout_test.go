//go:build unix

package provider

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
)

// withCore returns the members of a [release], and a core in the place of Terraform.
func withCore(t *testing.T, kind, key string) (release, *core) {
	if testing.Short() {
		t.Skip("waits for rollouts")
	}
	r := startRelease(t, &workspace{Dir: t.TempDir()}, key)
	return r, newCore(t, kind, r.addr)
}

// interruptCore interrupts an apply while the first member runs its handler, and then lets the
// handler end.
func (r release) interruptCore(c *core, arguments, want string) {
	r.t.Helper()
	actions, errs := c.tryPlan(arguments)
	if errs != "" {
		r.t.Fatal(errs)
	}
	r.Write(r.t, "hold", "")
	before, result := r.runs(), make(chan string, 1)
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(r.t.Context())
	go func() { result <- c.applyPlan(actions) }()

	agenttest.Poll(r.t, "the handler runs", func() bool { return r.runs() != before }, r.runs)
	cancel()
	wantError(r.t, <-result, want)
	c.ctx = nil
	succeeds(r.t, os.Remove(filepath.Join(r.Dir, "hold")))
}

// plainEntry returns the entry release without the block rollout.
func plainEntry(value string) string {
	return fmt.Sprintf(`"key": "release", "value": %q, "wait": {}`, value)
}

// rolledOut returns the entry release with a rollout that watches each member for this time.
func rolledOut(value, watch string) string {
	return plainEntry(value) + fmt.Sprintf(`, "rollout": {"tags": {"role": "web"}, "no_drain": true, "watch": %q}`, watch)
}

// rename applies the resource under another name. Its creation and the destruction run at once.
func (c *core) rename(arguments string) string {
	c.t.Helper()
	c.overlap, c.handover = true, time.Minute
	defer func() { c.overlap, c.handover = false, 0 }()
	c.state = map[string]object{"former": c.state["this"]}
	return c.apply(c.fromJSON("{" + arguments + "}"))
}

// A failed rollout keeps the stable value, in the cluster and in the state.
func TestRolloutKeepsTheStableValue(t *testing.T) {
	t.Parallel()
	r, c := withCore(t, "gossip_entry", "release")
	c.applies(toCreate, rolledOut("v1", "0s"))
	c.applyFails(rolledOut("bad", "0s"), "web-1 failed: the output is hidden")
	c.has(attributes{"value": "v1"})
	r.has("v1", "v1 v1 bad v1")

	c.afterPlan = writeEntry(t, r.client, "release", "theirs")
	c.applyFails(rolledOut("bad", "0s"), "has changed since the plan")
	agenttest.Poll(t, "both handlers", func() bool { return strings.Count(r.runs(), "theirs") == 2 }, r.runs)

	c.plans(toUpdate, rolledOut("bad", "0s")) // refreshes the state
	wantError(t, c.rename(rolledOut("bad", "0s")), "The rollout was rolled back")
	r.has("theirs", "v1 v1 bad v1 theirs theirs bad theirs")
}

// After an interruption, the next apply follows the same rollout, and starts no other.
func TestRolloutContinuesAfterAnInterruption(t *testing.T) {
	t.Parallel()
	r, c := withCore(t, "gossip_entry", "release")
	r.interruptCore(c, rolledOut("v1", "0s"), "The result of the rollout is not known")
	agenttest.Poll(t, "the promotion", func() bool { return checkEntry(t, r.client, "release", "v1") == nil }, r.runs)
	c.applies(toCreate, rolledOut("v1", "0s"))
	r.has("v1", "v1 v1")

	r.interruptCore(c, rolledOut("v2", "1s"), "The result of the rollout is not known")
	c.applies(toUpdate, rolledOut("v2", "1s"))
	c.applies(toUpdate, rolledOut("v2", "0s"))
	r.has("v2", "v1 v1 v2 v2")
}

// After an interruption, the earlier value is applied again, with and without the block rollout.
func TestRolloutIsRevertedAfterAnInterruption(t *testing.T) {
	t.Parallel()
	r, c := withCore(t, "gossip_entry", "release")
	c.applies(toCreate, rolledOut("v1", "0s"))
	for _, earlier := range []string{rolledOut("v1", "0s"), plainEntry("v1")} {
		r.Write(t, "runs", "")
		r.interruptCore(c, rolledOut("v2", "1h"), "The result of the rollout is not known")
		c.applies(toUpdate, earlier)
		r.has("v1", "v2 v1")
	}
}

// Only a rollout changes a protected entry, and only delete_protected deletes it.
func TestProtectedEntry(t *testing.T) {
	t.Parallel()
	r, c := withCore(t, "gossip_entry", "release")
	c.applies(toCreate, plainEntry("v1")+`, "protect": true`)
	wantError(t, c.apply(c.fromJSON("{"+plainEntry("v2")+"}")), "Add the block `rollout`")
	c.applies(toUpdate, rolledOut("v2", "0s"))

	// The renamed resource has only the mark in the cluster.
	c.state = map[string]object{"former": c.state["this"]}
	c.applies(toCreate, rolledOut("v2", "0s"))
	c.destroys()
	r.has("v2", "v1 v1 v2 v2")

	c.applies(toCreate, plainEntry("v2")+`, "delete_protected": true`)
	c.destroys()
	succeeds(t, checkEntry(t, r.client, "release", ""))
}

// With wait, a failed handler fails the apply, and each further apply until it succeeds.
func TestEntryWaitsForHandlers(t *testing.T) {
	t.Parallel()
	r, c := withCore(t, "gossip_entry", "release")
	c.applies(toCreate, plainEntry("v1"))
	c.has(attributes{"complete": "true"})

	const bad = `"key": "release", "value": "bad", "wait": {"timeout": "1s"}`
	c.applyFails(bad, "2 of 2 members have not applied the entry")
	c.has(attributes{"value": "bad", "complete": "false"})
	succeeds(t, checkEntry(t, r.client, "release", "bad"))
	c.plans(toUpdate, bad)

	c.applies(toUpdate, plainEntry("v2"))
	c.has(attributes{"complete": "true"})
}
