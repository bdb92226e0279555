//go:build unix && long

package provider

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

func TestEntryRolloutFails(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "v1", "")
	r.expect(applyNow, "1 added", "web-2 (updated): has no check")
	r.configure("e", "bad", "")
	r.expect(applyNow, "Error: The rollout was rolled back", "Cause: web-1 failed: the output is hidden")
	r.has("v1", "v1 v1 bad v1")
	r.expect("plan -refresh=false -out=plan", `"v1" -> "bad"`)

	writeEntry(t, r.client, "release", "theirs")()
	r.expect("apply plan", "Error: The rollout could not be started", "has changed since the plan")
	_, err := r.client.RolloutStart(t.Context(), api.RolloutStartRequest{
		Key: "release", Options: api.RolloutOptions{Members: []string{"web-1", "web-2"}}, If: new(uint64),
	})
	r.check(fmt.Sprint("Error: ", err), err, "Error", "not 0; nothing was changed")

	r.expect(applyNow+" -refresh-only", `"v1" -> "theirs"`)
	r.configure("renamed", "bad", "")
	r.Write(t, "moved.tf", "moved {\nfrom = gossip_entry.e\nto = gossip_entry.renamed\n}")
	r.expect(applyNow, "Error: The rollout was rolled back")
	r.has("theirs", "v1 v1 bad v1 theirs theirs bad theirs")
}

// interrupt interrupts an apply while the first member runs its handler.
func (r release) interrupt() (proceed func()) {
	return r.interruptWith("Error: The result of the rollout is not known", "gossip rollout abort release")
}

func (r release) interruptWith(texts ...string) (proceed func()) {
	r.Write(r.t, "hold", "")
	var out bytes.Buffer
	before, cmd := r.runs(), r.command(r.t, "apply", "-auto-approve")
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	agenttest.Poll(r.t, "the handler runs", func() bool { return r.runs() != before }, r.runs)
	_ = cmd.Process.Signal(os.Interrupt)
	err := cmd.Wait()
	r.check(out.String(), err, texts...)
	return func() { _ = os.Remove(filepath.Join(r.Dir, "hold")) }
}

func TestEntryRolloutInterrupted(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "v1", "")
	r.interrupt()()
	agenttest.Poll(t, "the promotion", func() bool { return checkEntry(t, r.client, "release", "v1") == nil }, r.runs)
	r.expect(applyNow, "1 added, 0 changed, 0 destroyed")
	r.has("v1", "v1 v1")

	r.configure("e", "v2", `watch = "2s"`)
	proceed := r.interrupt()
	r.expect("plan -out=plan", `"v1" -> "v2"`, `A rollout of the entry "release" has not ended`)
	proceed()
	r.expect("apply plan", "1 changed")
	r.has("v2", "v1 v1 v2 v2")
	r.configure("e", "v2", "watch = \"2s\"\nwaves = [2]")
	r.expect(applyNow, "1 changed")
	r.has("v2", "v1 v1 v2 v2")
}

// After an interruption, the earlier value is applied again, with and without the block rollout.
func TestEntryRolloutReverted(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "v1", "")
	r.expect(applyNow, "1 added")
	for _, revert := range []func(){func() { r.configure("e", "v1", "") }, func() { r.plain("e", "v1", "") }} {
		r.ran(r.runs())
		r.configure("e", "v2", `watch = "1h"`)
		r.interrupt()()
		revert()
		r.expect(applyNow, "1 changed", "was aborted")
		r.has("v1", "v2 v1")
		r.expect("plan", "No changes")
	}
}

// The provider cannot refuse a rename to a key that only the apply knows.
func TestEntryRenameWarns(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.plain("e", "v1", "")
	r.expect(applyNow, "1 added")
	r.Write(t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
resource "terraform_data" "key" { input = "release" }
resource "gossip_entry" "renamed" {
  key   = terraform_data.key.output
  value = "v1"
}
`, r.addr))
	r.expect("plan -parallelism=1", `This plan may delete the entry "release"`, "`moved`")
}

func TestEntryProtected(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.plain("e", "v1", "protect = true")
	r.expect(applyNow, "1 added")
	r.plain("e", "v2", "")
	r.expect(applyNow, "Error", "Add the block `rollout`")
	r.configure("e", "v2", "")
	r.expect(applyNow, "1 changed")
	r.configure("renamed", "v2", "") // it has only the mark in the cluster
	r.expect(applyNow+" -parallelism=1", "1 added, 0 changed, 1 destroyed")
	r.expect("destroy -auto-approve", `The protected entry "release" was not deleted`)
	r.has("v2", "v1 v1 v2 v2")

	r.plain("e", "v2", "delete_protected = true")
	r.expect(applyNow, "1 added")
	r.expect("destroy -auto-approve", "1 destroyed")
	if err := checkEntry(t, r.client, "release", ""); err != nil {
		t.Error(err)
	}
}
