//go:build unix && long

package provider

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// These tests run the refusals of plans and applies with Terraform, together with their remedies.

// runsAt returns a workspace for the agent at this address.
func runsAt(t *testing.T, address string) release {
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+address)
	w.UseDevOverrides(t)
	return release{workspace: w, t: t}
}

func TestRenamesWithTerraform(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "n1", nil)
	r, c := runsAt(t, a.RPCAddr()), agenttest.Dial(t, a)
	configure := func(name, repetition, item, more string) {
		r.Write(t, "main.tf", source+fmt.Sprintf(`
resource "gossip_entry" %[1]q {
  %[2]s
  key       = %[3]s
  value     = "v"
  overwrite = true
  %[4]s
}
resource "gossip_external_service" %[1]q {
  %[2]s
  node    = %[3]s
  name    = "db"
  address = "db.invalid"
  %[4]s
}
`, name, repetition, item, more))
	}
	refused := func(name string) []string {
		return []string{
			fmt.Sprintf("Error: This plan destroys the gossip_entry of %q", name),
			fmt.Sprintf(`This plan destroys the gossip_external_service of "%s/db"`, name),
			"moved { from = gossip_entry.OLD", "destroy -refresh=false",
		}
	}
	configure("list", "count = 2", `["a", "b"][count.index]`, "")
	r.expect(applyNow, "4 added")
	wantNoDeletion := watchDeletion(t, c, "b")

	configure("renamed", "count = 2", `["a", "b"][count.index]`, "")
	r.expect(applyNow, refused("b")...)
	configure("list", "count = 1", `["b"][count.index]`, "")
	r.expect(applyNow, refused("b")...)

	// The remedy for a list.
	configure("list", `for_each = toset(["b"])`, "each.key", "")
	const moved = "moved {\nfrom = %s.list[1]\nto = %[1]s.list[\"b\"]\n}\n"
	r.Write(t, "moved.tf", fmt.Sprintf(moved, "gossip_entry")+fmt.Sprintf(moved, "gossip_external_service"))
	r.expect(applyNow, "0 added, 0 changed, 2 destroyed")
	r.Write(t, "moved.tf", "")

	const replace = ` -replace=gossip_entry.list["b"] -replace=gossip_external_service.list["b"]`
	r.expect(applyNow+replace, "2 added, 0 changed, 2 destroyed")
	configure("list", `for_each = toset(["b"])`, "each.key", "lifecycle { create_before_destroy = true }")
	r.expect(applyNow+replace, "2 added, 0 changed, 2 destroyed")
	r.Run(t, "taint", `gossip_entry.list["b"]`)
	r.expect(applyNow, "1 added, 0 changed, 1 destroyed")
	wantNoDeletion()

	configure("list", `for_each = toset(["b"])`, `"c"`, "")
	r.expect(applyNow, "2 added, 0 changed, 2 destroyed")
	configure("renamed", "", `"c"`, "")
	r.expect("destroy -auto-approve -refresh=false", "2 destroyed")
	succeeds(t, checkEntry(t, c, "c", ""))
}

// With create_before_destroy, a failed replacement leaves a tainted and a deposed resource.
func TestFailedReplacementIsNoRename(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	configure := func(value, timeout string) {
		r.Write(t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
resource "gossip_entry" "e" {
  key       = "release"
  value     = %q
  overwrite = true
  wait      = { timeout = %q }
  lifecycle { create_before_destroy = true }
}
`, r.addr, value, timeout))
	}
	configure("v1", "1m")
	r.expect(applyNow, "1 added")
	wantNoDeletion := watchDeletion(t, r.client, "release")
	configure("bad", "1s")
	r.expect(applyNow+" -replace=gossip_entry.e", "Error: The entry was written")
	configure("v2", "1m")
	r.expect(applyNow, "1 to add, 0 to change, 2 to destroy")
	r.expect("plan", "No changes")
	wantNoDeletion()
}

func TestModulesWithAJoinAndAnEvent(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	r := runsAt(t, a.Addr())
	succeeds(t, os.Mkdir(filepath.Join(r.Dir, "group"), 0o700))
	r.Write(t, "group/main.tf", source+`
variable "peer" {}
variable "boot" { default = 0 }
resource "terraform_data" "machine" {
  input = var.peer
  provisioner "local-exec" { command = "sleep ${var.boot}" }
}
resource "gossip_join" "this" { peers = [terraform_data.machine.output] }
resource "gossip_event" "this" {
  name       = "deploy"
  depends_on = [gossip_join.this]
}
`)
	configure := func(modules string) {
		r.Write(t, "main.tf", source+modules)
		r.Run(t, "get")
	}
	module := func(name, arguments string) string {
		return fmt.Sprintf("module %q {\nsource = \"./group\"\n%s\n}\n", name, arguments)
	}
	wantRequests := func(joins, events int) {
		t.Helper()
		if got := a.Requests(); len(got.Joins) != joins || len(got.Events) != events {
			t.Fatalf("got %+v, want %d joins and %d events", got, joins, events)
		}
	}

	first, second := `peer = "10.0.0.2"`, "peer = \"10.0.0.3\"\nboot = 4"
	configure(module("a", first) + module("b", second))
	for range 5 {
		r.expect("plan", "Error: "+summaryUnordered, "its own provider block with an alias")
	}

	configure("provider \"gossip\" { alias = \"b\" }\n" + module("a", first) + module("b", second+"\nproviders = { gossip = gossip.b }"))
	r.expect("plan", "6 to add")

	// One machine is created late, and then answers late.
	a.AfterCalls(api.CommandJoin, 2, func() {
		time.Sleep(3 * time.Second)
		if events := a.Requests().Events; len(events) > 0 {
			t.Errorf("these events have not waited for the last join: %v", events)
		}
	})
	configure(module("each", "for_each = { \"10.0.0.2\" = 0, \"10.0.0.3\" = 4 }\npeer = each.key\nboot = each.value"))
	r.expect(applyNow, "6 added")
	wantRequests(2, 2)
}

// The event is planned late and applied early, so that only the apply sees the wrong order.
func TestApplyJoinsBeforeItFails(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	a.AfterCalls(api.CommandStats, 1, func() { time.Sleep(4 * defaultJoinGrace) })
	r := runsAt(t, a.Addr())
	r.Write(t, "main.tf", source+`
data "gossip_agent" "slow" {}
resource "gossip_event" "early" { name = data.gossip_agent.slow.name }
resource "terraform_data" "machine" {
  input = "10.0.0.2"
  provisioner "local-exec" { command = "sleep 3" }
}
resource "gossip_join" "this" { peers = [terraform_data.machine.output] }
`)
	r.expect("plan -out=plan", "3 to add")
	r.expect("apply plan", "Error: "+summaryUnordered, "The join has run")
	wantJoins(t, a, 1)
	wantEvents(t, a, "n1:")
}

// This takes over five minutes, but no processor time.
func TestEventWaitsForEachResult(t *testing.T) {
	t.Parallel()
	inTurn := startHandlers(t, "user:update=sleep 76", "user:update=sleep 152", "user:update=sleep 228", "user:update=sleep 304")
	hung := startHandlers(t, "", "user:update=sleep 400")
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	w.Write(t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
provider "gossip" {
  alias   = "hung"
  address = %q
}
resource "gossip_event" "in_turn" { name = "update" }
resource "gossip_event" "hung" {
  provider = gossip.hung
  name     = "update"
}
`, inTurn[0].RPCAddr(), hung[0].RPCAddr()))

	severities, all := diagnosed(t, w, "-auto-approve")
	if severities["gossip_event.in_turn"] != "" || severities["gossip_event.hung"] != "error" {
		t.Errorf("got %v:\n%s", severities, all)
	}
}

func TestLastHostWithTerraform(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "log")
	agents := startThreeHosts(t, "user:deploy=cat >>"+log)
	r := runsAt(t, agents[0].RPCAddr())
	r.Write(t, "main.tf", source+`
variable "value" { default = "1" }
variable "payload" { default = "v1" }
variable "wait" { default = "" }
resource "terraform_data" "machines" { triggers_replace = var.value }
resource "gossip_entry" "this" {
  key        = "k"
  value      = var.value
  depends_on = [terraform_data.machines]
}
resource "gossip_event" "this" {
  name    = "deploy"
  payload = var.payload
  wait    = var.wait == "" ? null : { timeout = var.wait }
}
`)
	r.expect(applyNow, "3 added")
	loseOthers(t, agents)

	r.expect(applyNow+" -var=value=2", "Error: No other member could confirm this change", "force-leave", "web-2 (failed)")
	r.expect("plan", "No changes") // the machines were not replaced

	r.Write(t, "join.tf", joinBlock("", agents[1].GossipAddr()))
	r.expect("plan -var=value=2", "2 to add, 1 to change")
	r.Write(t, "join.tf", "")

	r.expect(applyNow+" -var=payload=v2", `Error: The event "deploy" was fired, but has reached no other member`)
	awaitContents(t, log, "v1\nv2\n")
	r.expect(applyNow+" -var=payload=v2 -var=wait=0s", "1 added, 0 changed, 1 destroyed")

	forgetOthers(t, agents)
	r.expect(applyNow+" -var=value=2 -var=payload=v3", "2 added, 1 changed, 2 destroyed")
}

func TestRefreshOverSSH(t *testing.T) {
	t.Parallel()
	requireTerraform(t)
	a := startOnlyHost(t, "n1", nil)
	h := startSSHHost(t, a.RPCAddr(), "")
	r := release{t: t, workspace: h.workspace(t, `
variable "timeout" { default = "10s" }
provider "gossip" {
  request_timeout = var.timeout
  retry           = { max = 0 }
}
resource "terraform_data" "host" {}
resource "gossip_entry" "this" {
  key   = "k"
  value = "v"
}
`)}
	r.expect(applyNow, "2 added")
	writeEntry(t, agenttest.Dial(t, a), "k", "drifted")()
	const (
		fails       = "Error: The entry could not be read"
		replaceHost = applyNow + " -replace=terraform_data.host"
	)

	h.denies.Store(true)
	r.expect("plan", fails, "Permission denied", "-refresh=false")
	h.denies.Store(false)

	h.portClosed.Store(true)
	r.expect(replaceHost, fails, "Connection refused", "-refresh=false")
	r.expect(replaceHost+" -refresh=false", "1 added, 0 changed, 1 destroyed")
	h.portClosed.Store(false)

	// In the configuration of ssh, the first value counts.
	settings := contents(h.dir + "/config")
	succeeds(t, os.WriteFile(h.dir+"/config", []byte("StrictHostKeyChecking yes\n"+settings), 0o600))
	r.expect("plan", fails, "Host key verification failed")

	ip, port, _ := net.SplitHostPort(silentAddr(t))
	succeeds(t, os.WriteFile(h.dir+"/config", fmt.Appendf(nil, "HostName %s\nPort %s\n%s", ip, port, settings), 0o600))
	r.expect(replaceHost+" -var=timeout=1s", "1 added, 0 changed, 1 destroyed", "last known state")
}

func TestNewDeployWithTerraform(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	d.configure("v6", "min_hosts = 2")
	d.expect(applyNow, "1 added")
	d.byCommand(client.DeployRequest{Release: "v7"})
	d.runsOnly("v7", "v6 v6 v7 v7")
	loseState := func() { d.Run(t, "state", "rm", "gossip_deploy.web") }

	loseState()
	d.configure("v1", "")
	d.expect(applyNow, "Error: The deploy has not succeeded", "the cluster has v7")
	d.expect("import gossip_deploy.web web", "Import successful")
	d.expect("plan", `"v7" -> "v1"`)

	loseState()
	d.configure("v7", "")
	d.expect(applyNow, "1 added")
	d.runsOnly("v7", "")
	d.configure("v8", "")
	d.expect(applyNow+" -replace=gossip_deploy.web", "1 added, 0 changed, 1 destroyed")

	loseState()
	d.configure("v9", "overwrite = true")
	d.expect(applyNow, "1 added", "The cluster had v8")
	d.runsOnly("v9", "v8 v8 v9 v9")

	// With all agents stopped, a plan is not empty, and a destroy works.
	for _, a := range d.agents {
		agenttest.Stop(t, a)
	}
	d.expect("plan", "1 to change")
	d.expect("destroy -auto-approve", "1 destroyed")
}

func TestPlanRefusesWhatTheApplyCouldNotUse(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "n1", withHandlers)
	r := runsAt(t, a.RPCAddr())
	configure := func(payload int) {
		r.Write(t, "main.tf", source+fmt.Sprintf(`
resource "gossip_event" "this" {
  name    = "deploy"
  payload = %q
}
resource "gossip_entry" "this" {
  key       = "/shop/x"
  value     = "v"
  overwrite = true
}
`, strings.Repeat("x", payload-len("deploy"))))
	}
	configure(490)
	r.expect("plan", "Error: The event is too large", `use the key "shop/x"`)

	writeEntry(t, agenttest.Dial(t, a), "/shop/x", "old")()
	configure(478)
	r.expect(applyNow, "2 added")

	r.Write(t, "main.tf", source+joinBlock("", "10.9.0.2/24"))
	r.expect("plan", "Error: The value must be the gossip address", "write only the address, 10.9.0.2")
}
