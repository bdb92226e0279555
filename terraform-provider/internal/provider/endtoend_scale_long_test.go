//go:build unix && long

package provider

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/slowlink"
	"github.com/gossip/gossip/agent/api"
)

// scaleBlocks has the arguments of each resource and data source. NAME is the name of an object that
// the catalog has once for each block. Blocks without it have the same object, of which an agent has
// only one or a few.
var scaleBlocks = map[string]string{
	"gossip_barrier":          `min_alive = 1`,
	"gossip_cluster":          `invitation = { cluster = "prod", store_id = "any", imported = true }`,
	"gossip_deploy":           "service = \"NAME\"\nrelease = \"v1\"",
	"gossip_entry":            "key = \"NAME/k\"\nvalue = \"v\"\noverwrite = true",
	"gossip_event":            `name = "deploy"`,
	"gossip_external_service": "node = \"NAME\"\nname = \"NAME\"\naddress = \"db.invalid\"\nport = 1",
	"gossip_invitation":       `cluster = "NAME"`,
	"gossip_join":             `peers = [var.peer]`,
	"gossip_key":              "key_wo = \"" + firstKey + "\"\nkey_wo_version = 1",
	"gossip_primary_key":      `key_id = provider::gossip::key_id("` + oldKey + `")`,
	"gossip_query":            `name = "load"`,
	"gossip_tags":             `tags = { "NAME" = "v" }`, // only the first exists: all tags of an agent have 512 bytes

	"data.gossip_agent":       ``,
	"data.gossip_coordinates": ``,
	"data.gossip_entries":     `prefix = "NAME/"`,
	"data.gossip_keyring":     ``,
	"data.gossip_member":      `name = "n-1"`,
	"data.gossip_members":     ``,
	"data.gossip_service":     `name = "NAME"`,
	"data.gossip_services":    `tags = { zone = "a" }`, // without a filter, its result is the whole catalog
}

// cost is that of one plan. cpu includes Terraform, the provider and the agents.
type cost struct {
	bytes int64
	cpu   time.Duration
	link  slowlink.Cost
}

var scaleRoundTrip = flag.Duration("round-trip", 0, "between the provider and its agent in TestPlanGrowsLinearly")

// With ten times the blocks and objects, a plan costs at most twelve times as much. The test is not
// parallel, because it measures the processor time of this process. Run it with -v for the figures.
func TestPlanGrowsLinearly(t *testing.T) {
	if got, want := len(scaleBlocks), len(schemas(t).ResourceSchemas)+len(schemas(t).DataSourceSchemas); got != want {
		t.Errorf("scaleBlocks has %d of %d blocks", got, want)
	}
	requireTerraform(t)
	agents := agenttest.Cluster(t, "n", 2, func(_ int, cfg *agent.Config) {
		cfg.Cluster = "prod"
		cfg.LogLevel = "warn"
		cfg.Tags = map[string]string{"zone": "a", "role": "web"}
		cfg.KeyringFile = agenttest.KeyringFile(t, oldKey)
		cfg.EventHandlers = []string{"user:deploy=true", "query:load=echo 1"}
	})
	other := agenttest.Dial(t, agents[0])
	m := startMeter(t, agents[0].RPCAddr())
	link := slowlink.Start(t, m.addr)

	// The applies change the agent, as by a second key, so all precede the first plan.
	fillCatalog(t, other, 0, 1)
	writeEntry(t, other, api.DeployKey("s0"), "v1")()
	workspaces := map[string]*workspace{}
	kinds := slices.Sorted(maps.Keys(scaleBlocks))
	for _, kind := range kinds {
		applied := link.Measure(*scaleRoundTrip, func() {
			workspaces[kind] = newScaleWorkspace(t, kind, "GOSSIP_RPC_ADDR="+link.Addr, "TF_VAR_peer="+agents[1].GossipAddr())
		})
		if applied.Requests > 0 {
			t.Logf("%-24s first block: %v", kind, applied)
		}
	}

	small := map[string]cost{}
	filled := 1
	for _, n := range []int{30, 300} {
		fillCatalog(t, other, filled, n)
		for ; filled < n; filled++ {
			writeEntry(t, other, api.DeployKey(fmt.Sprint("s", filled)), "v1")()
		}

		for _, kind := range kinds {
			w := workspaces[kind]
			w.copyInstances(t, n)

			m.bytes.Store(0)
			before := processorTime(t)
			planned := link.Measure(*scaleRoundTrip, func() { w.Run(t, "plan", fmt.Sprint("-var=n=", n)) })
			got := cost{m.bytes.Load(), processorTime(t) - before, planned}

			first, measured := small[kind]
			if !measured {
				small[kind] = got
				continue
			}
			t.Logf("%-24s %8d and %8d bytes, %.2f and %.2f s", kind, first.bytes, got.bytes, first.cpu.Seconds(), got.cpu.Seconds())
			t.Logf("| %-24s | %v | %v |", kind, first.link, got.link)
			if got.bytes > 12*first.bytes || got.cpu > 12*first.cpu || got.link.Requests > 12*first.link.Requests {
				t.Errorf("%s grows more than twelve-fold", kind)
			}
		}
	}
}

// newScaleWorkspace returns a configuration with var.n blocks. The state of a resource has the first one.
func newScaleWorkspace(t *testing.T, kind string, env ...string) *workspace {
	w := newWorkspace(t, env...)
	w.UseDevOverrides(t)
	mode := "resource"
	name, isData := strings.CutPrefix(kind, "data.")
	if isData {
		mode = "data"
	}
	w.Write(t, "main.tf", source+fmt.Sprintf("variable \"n\" {}\nvariable \"peer\" {}\n%s %q \"this\" {\ncount = var.n\n%s\n}\n",
		mode, name, strings.ReplaceAll(scaleBlocks[kind], "NAME", "s${count.index}")))

	switch {
	case kind == "gossip_deploy": // an apply would need hosts for the service
		w.Run(t, "import", "-var=n=1", "gossip_deploy.this[0]", "s0")
	case !isData:
		w.Run(t, "apply", "-auto-approve", "-var=n=1")
	}
	return w
}

// copyInstances gives the resource in the state, if any, n copies of its first instance, each for its own
// object. An apply of so many would take far longer than the plans.
func (w *workspace) copyInstances(t *testing.T, n int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(w.Dir, "terraform.tfstate"))
	if os.IsNotExist(err) {
		return
	}
	var state map[string]any
	succeeds(t, json.Unmarshal(text, &state))
	resource := state["resources"].([]any)[0].(map[string]any)
	first := resource["instances"].([]any)[0].(map[string]any)

	var copies []json.RawMessage
	for i := range n {
		first["index_key"] = i
		text, err := json.Marshal(first)
		succeeds(t, err)
		copies = append(copies, json.RawMessage(strings.ReplaceAll(string(text), `"s0`, fmt.Sprint(`"s`, i))))
	}
	resource["instances"] = copies
	text, err = json.Marshal(state)
	succeeds(t, err)
	w.Write(t, "terraform.tfstate", string(text))
}

// processorTime returns that of this process and of its children that have ended.
func processorTime(t *testing.T) (total time.Duration) {
	t.Helper()
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		succeeds(t, syscall.Getrusage(who, &usage))
		total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return total
}
