//go:build unix

package provider

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// release is a workspace that rolls the entry release out to two members, through the first. Their
// handler fails for the value bad, and waits while the file hold exists.
type release struct {
	*workspace
	t      *testing.T
	addr   string
	client *client.Client
	agents []*agent.Agent
	key    string
}

func newRelease(t *testing.T) release { return newReleaseOf(t, "release") }

func newReleaseOf(t *testing.T, key string) release {
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	return startRelease(t, w, key)
}

// startRelease starts the two members. Their handler uses the folder of the workspace.
func startRelease(t *testing.T, w *workspace, key string) release {
	agents := agenttest.Cluster(t, "web", 2, func(_ int, cfg *agent.Config) {
		if key == "release" { // the tag is also a service without a check
			cfg.Tags = map[string]string{"role": "web"}
		}
		cfg.EventHandlers = []string{fmt.Sprintf(`entry:%s=cd %s; v=$(cat); echo "$v" >>runs; `+
			`while [ -e hold ]; do sleep 0.05; done; [ "$v" != bad ] || { echo cannot unpack; exit 1; }`, key, w.Dir)}
	})
	return release{w, t, agents[0].RPCAddr(), agenttest.Dial(t, agents[0]), agents, key}
}

func (r release) configure(name, value, rollout string) {
	if !strings.Contains(rollout, "watch") {
		rollout += "\nwatch = \"0s\""
	}
	r.Write(r.t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
resource "gossip_entry" %q {
  key     = "release"
  value   = %q
  wait    = {}
  rollout {
    tags     = { role = "web" }
    no_drain = true
    %s
  }
}
`, r.addr, name, value, rollout))
}

// expect runs a command. It must fail if the first text begins with "Error".
func (r release) expect(command string, texts ...string) {
	r.t.Helper()
	out, err := r.Try(r.t, strings.Fields(command)...)
	r.check(out, err, texts...)
}

func (r release) check(out string, err error, texts ...string) {
	r.t.Helper()
	for _, want := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) || (err != nil) != strings.HasPrefix(texts[0], "Error") {
			r.t.Fatalf("want %q, got %v:\n%s", want, err, out)
		}
	}
}

// has checks the stable value, and all runs of handlers so far.
func (r release) has(stable, runs string) {
	r.t.Helper()
	if err := checkEntry(r.t, r.client, "release", stable); err != nil {
		r.t.Fatal(err)
	}
	if got := r.runs(); got != runs {
		r.t.Fatalf("the handlers ran with %q, want %q", got, runs)
	}
}

func (r release) runs() string {
	text, _ := os.ReadFile(filepath.Join(r.Dir, "runs"))
	return strings.Join(strings.Fields(string(text)), " ")
}

const applyNow = "apply -auto-approve"

func TestEntryWarnsAfterAFailedReturn(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	writeEntry(t, r.client, "release", "bad")() // the members cannot return to it
	r.Write(t, "more.tf", "import {\n  to = gossip_entry.e\n  id = \"release\"\n}\n")
	options := api.RolloutOptions{Tags: map[string]string{"role": "web"}, NoDrain: true, Watch: new(api.Duration(time.Hour))}
	if _, err := r.client.RolloutStart(t.Context(), api.RolloutStartRequest{Key: "release", Value: []byte("v2"), Options: options}); err != nil {
		t.Fatal(err)
	}
	r.await("the first update", func(now api.Rollout) bool { return now.Updated == 1 })
	if _, err := r.client.RolloutControl(t.Context(), api.RolloutControlRequest{Key: "release", Action: api.RolloutAbort}); err != nil {
		t.Fatal(err)
	}
	r.await("the end", func(now api.Rollout) bool { return now.State.Ended() })
	r.configure("e", "bad", "")
	r.expect("plan", `Warning: Handlers have not succeeded with the present value of "release"`, "web-1: handler")
}

func TestEntryRolloutWarnsOfUnselectedMembers(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "v1", `names = ["web-1"]`)
	r.expect(applyNow, "Error: The rollout could not be started", "web on web-2")
	r.configure("e", "v1", "names = [\"web-1\"]\nforce = true")
	r.expect(applyNow, "Warning: Warnings of the rollout", "without a drain: web-2", "guard unselected-hosts")
}

func TestEntryRolloutPaused(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	writeEntry(t, r.client, "release", "v1")()
	r.configure("e", "bad", `on_failure = "pause"`)
	r.Write(t, "more.tf", "import {\n  to = gossip_entry.e\n  id = \"release\"\n}\n")
	r.expect(applyNow, "Error: The rollout is paused", "web-1 failed: the output is hidden")
	if e, _, err := r.client.KVGet(t.Context(), "release"); err != nil || string(e.Value) != "bad" {
		t.Fatalf("the agent of the provider has %q (%v), want the candidate", e.Value, err)
	}

	r.Write(t, "more.tf", `data "gossip_entries" "all" {}
output "read" { value = data.gossip_entries.all.values.release }
resource "gossip_entry" "copy" {
  key   = "release"
  value = "v1"
}
import {
  to = gossip_entry.copy
  id = "release"
}`)
	r.expect("plan", `"v1" -> "bad"`, `read = "v1"`, "1 to import, 0 to add, 2 to change")
	r.Write(t, "more.tf", "")
	r.configure("e", "v1", "")
	r.expect("plan", "1 to change", "the apply ends that rollout")
	r.expect(applyNow, "1 changed", `A rollout of "release" was aborted`)
	if runs := r.runs(); !strings.HasSuffix(runs, "bad v1") {
		t.Fatalf("the handlers ran with %q", runs)
	}
	r.configure("e", "bad", `on_failure = "pause"`)
	r.expect(applyNow, "Error: The rollout is paused")
	r.expect("destroy -auto-approve", "1 destroyed", "A rollout was ended")
}

// plain configures the entry without the block rollout.
func (r release) plain(name, value, more string) {
	r.Write(r.t, "main.tf", source+fmt.Sprintf("provider \"gossip\" { address = %q }\n"+
		"resource \"gossip_entry\" %q {\nkey = \"release\"\nvalue = %q\nwait = {}\n%s\n}\n", r.addr, name, value, more))
}

func (r release) await(what string, accept func(api.Rollout) bool) {
	r.t.Helper()
	agenttest.Poll(r.t, what, func() bool {
		now, _ := r.client.RolloutStatus(r.t.Context(), api.RolloutStatusRequest{Key: r.key})
		return accept(now)
	}, r.runs)
}

// applyUntilApproval starts an apply. The function that it returns waits for the end, and is like expect.
func (r release) applyUntilApproval() (expect func(texts ...string)) {
	var out bytes.Buffer
	cmd := r.command(r.t, "apply", "-auto-approve")
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.await("the pause", func(now api.Rollout) bool { return now.NeedsApproval })
	return func(texts ...string) {
		r.t.Helper()
		err := cmd.Wait()
		r.check(out.String(), err, texts...)
	}
}

func (r release) resume() {
	r.t.Helper()
	if _, err := r.client.RolloutControl(r.t.Context(), api.RolloutControlRequest{Key: r.key, Action: api.RolloutResume}); err != nil {
		r.t.Fatal(err)
	}
}

func TestEntryRolloutWaitsForApproval(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "v1", "pause_after = 1")
	expect := r.applyUntilApproval()
	r.has("", "v1")
	r.resume()
	expect("1 added")
	r.has("v1", "v1 v1")
}

func TestEntryRolloutWithoutStableValue(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.configure("e", "bad", "")
	r.expect(applyNow, "Error: The rollout was withdrawn", "has no stable value")
}

func TestProtectedEntryIsNotSaidToBeDeleted(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.plain("e", "v1", "protect = true\nrollout {\ntags = { role = \"web\" }\nwatch = \"0s\"\n}")
	r.expect(applyNow, "1 added")
	if out := r.Run(t, "destroy", "-auto-approve"); strings.Contains(out, "may delete") || !strings.Contains(out, "was not deleted") {
		t.Error(out)
	}
}

func TestEntryRolloutArguments(t *testing.T) {
	t.Parallel()
	r := release{workspace: newWorkspace(t), t: t}
	r.UseDevOverrides(t)
	config, want := source+`resource "terraform_data" "later" {}`, []string{"Error"}
	for i, c := range []struct{ rollout, want string }{
		{``, "No member is selected"},
		{`service_tags = ["a"]; names = ["a"]`, "require the name of the service"},
		{`service = "web"; waves = [2, 1]`, `"2,1" do not grow`},
		{`names = [terraform_data.later.id]; waves = ["0%"]`, `Invalid waves: "0%"`},
		{`service = "web"; max_unavailable = "half"`, `"half" is neither`},
		{`service = "web"; no_drain = true; drain = "1s"`, "exclude each other"},
		{`service = "web"; watch = "25h"`, "Invalid watch 25h"},
		{`service = "web"; on_failure = "ignore"`, `Invalid on-failure "ignore"`},
		{`service = "web"; names = []`, "The value is empty"},
		{`service = "web"; waves = [1, null]`, "null value"},
		{`service = terraform_data.later.id; service_tags = ["a"]; waves = [1, terraform_data.later.id]`, ""},
		{`service = "web"; max_errors = "many"`, `"many"`},
		{`service = "web"; name = ["a"]`, `An argument named "name" is not expected here`},
	} {
		config += fmt.Sprintf("\nresource \"gossip_entry\" \"e%d\" {\n  key = \"k\"\n  value = \"v\"\n  rollout {\n%s\n}\n}", i, strings.ReplaceAll(c.rollout, ";", "\n"))
		want = append(want, c.want)
	}
	r.Write(t, "main.tf", config+`
resource "gossip_entry" "e10_dynamic" {
  key   = "k"
  value = "v"
  dynamic "rollout" {
    for_each = terraform_data.later.output
    content { service = rollout.value }
  }
}`)
	out, err := r.Try(t, "validate")
	if r.check(out, err, want...); strings.Contains(out, "e10") {
		t.Errorf("unknown values are rejected:\n%s", out)
	}
}

func TestEntryRolloutWithSerfAgent(t *testing.T) {
	t.Parallel()
	r := release{workspace: newWorkspace(t), t: t, addr: newFakeAgent(t, "serf", "").Addr()}
	r.UseDevOverrides(t)
	r.configure("e", "v1", "")
	r.expect(applyNow, "Error: The rollout could not be started", "Serf agents do not support this")
}

func TestEntryRolloutNamesUnverifiedMembers(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	for _, name := range []string{"web-0", "web-3"} { // the canary, and a member without a handler
		a := agenttest.Start(t, name, func(cfg *agent.Config) {
			cfg.Tags, cfg.StartJoin = map[string]string{"role": "web"}, []string{r.agents[0].GossipAddr()}
			if name == "web-0" {
				cfg.EventHandlers = []string{"entry:release=cat"}
			}
		})
		r.agents = append(r.agents, a)
	}
	agenttest.WaitMembers(t, r.agents[0], 4, api.StatusAlive)
	r.configure("e", "v1", "pause_after = 1")
	expect := r.applyUntilApproval()
	if err := agenttest.Dial(t, r.agents[2]).Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	agenttest.WaitMembers(t, r.agents[0], 1, api.StatusLeft)
	r.resume()
	expect("could not verify all members", "2 of 4 members were updated", "web-0 (left): has left", "web-3 (unchanged): has no handler")
	r.has("v1", "v1 v1")
}

// Another agent drives a rollout of the value of the configuration, and stops.
func TestEntryRolloutLosesItsDriver(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	third := agenttest.Start(t, "driver", func(cfg *agent.Config) { cfg.StartJoin = []string{r.agents[0].GossipAddr()} })
	agenttest.WaitMembers(t, third, 3, api.StatusAlive)
	options := api.RolloutOptions{Tags: map[string]string{"role": "web"}, NoDrain: true, Watch: new(api.Duration(0))}
	r.Write(t, "hold", "")
	agenttest.Poll(t, "the start", func() bool {
		_, err := agenttest.Dial(t, third).RolloutStart(t.Context(), api.RolloutStartRequest{Key: "release", Value: []byte("v1"), Options: options})
		return err == nil
	}, r.runs)
	agenttest.Poll(t, "the handler runs", func() bool { return r.runs() != "" }, r.runs)
	agenttest.Stop(t, third)
	r.await("the loss of the driver", func(now api.Rollout) bool { return now.NoDriver })
	if err := os.Remove(filepath.Join(r.Dir, "hold")); err != nil {
		t.Fatal(err)
	}

	r.configure("e", "v1", "")
	r.Write(t, "short_override.tf", `resource "gossip_entry" "e" { timeouts = { create = "2s" } }`)
	r.expect(applyNow, "Error: The rollout is paused", "is lost", "gossip rollout resume")
	r.has("", "v1")
	r.resume()
	r.Write(t, "short_override.tf", "")
	r.expect(applyNow, "1 added")
	r.has("v1", "v1 v1")
}
