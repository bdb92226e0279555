//go:build long

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/client"
)

const entryAddress = "gossip_entry.e"

// entryConfig returns a configuration with one entry.
func entryConfig(a *agent.Agent, key, arguments string) string {
	return fmt.Sprintf("provider \"gossip\" {\n  address = %q\n}\nresource \"gossip_entry\" \"e\" {\n  key = %q\n  %s\n}\n",
		a.RPCAddr(), key, arguments)
}

func hasEntry(t *testing.T, c *client.Client, key, want string) resource.TestCheckFunc {
	return verify(func() error { return checkEntry(t, c, key, want) })
}

// TestAccEntry: the entry follows the configuration, also after other clients have changed or deleted it.
func TestAccEntry(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "kv-1", nil)
	c := agenttest.Dial(t, a)
	config := entryConfig(a, "app/motd", `value = "hello"`)
	writeEntry(t, c, "app/logo", "\xff\x00")()
	apply(t,
		resource.TestStep{Config: config, Check: hasEntry(t, c, "app/motd", "hello")},
		resource.TestStep{Config: config, PlanOnly: true},
		resource.TestStep{ResourceName: entryAddress, ImportState: true, ImportStateId: "app/motd", ImportStateVerify: true, ImportStateVerifyIdentifierAttribute: "key"},
		resource.TestStep{
			PreConfig: writeEntry(t, c, "app/motd", "changed"), Config: config,
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, entryAddress), Check: hasEntry(t, c, "app/motd", "hello"),
		},
		resource.TestStep{
			PreConfig: writeEntry(t, c, "app/motd", ""), Config: config,
			ConfigPlanChecks: planned(plancheck.ResourceActionCreate, entryAddress), Check: hasEntry(t, c, "app/motd", "hello"),
		},
		resource.TestStep{
			Config:           entryConfig(a, "app/motd", `value_base64 = "/wE="`),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, entryAddress), Check: hasEntry(t, c, "app/motd", "\xff\x01"),
		},
		resource.TestStep{
			Config: entryConfig(a, "app/other", `value = "hello"`) +
				"data \"gossip_entries\" \"app\" {\n  prefix = \"app/\"\n  depends_on = [gossip_entry.e]\n}\n",
			ConfigPlanChecks: planned(plancheck.ResourceActionReplace, entryAddress),
			Check: resource.ComposeAggregateTestCheckFunc(
				hasEntry(t, c, "app/motd", ""),
				resource.TestCheckResourceAttr("data.gossip_entries.app", "keys.#", "2"),
				resource.TestCheckResourceAttr("data.gossip_entries.app", "values.app/other", "hello"),
				resource.TestCheckResourceAttr("data.gossip_entries.app", "values_base64.app/logo", "/wA="),
				resource.TestCheckResourceAttrPair("data.gossip_entries.app", "versions.app/other", entryAddress, "version"),
			),
		},
	)
	if err := hasEntry(t, c, "app/other", "")(nil); err != nil {
		t.Error("after destroy:", err)
	}
}

// TestAccEntrySecret: the value of value_wo is never in the state, but changes of it on the agent are found.
func TestAccEntrySecret(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "kv-1", nil)
	c := agenttest.Dial(t, a)
	config := func(value, version string) string {
		return entryConfig(a, "secret", fmt.Sprintf("value_wo = %q\n  value_wo_version = %q", value, version))
	}
	apply(t,
		resource.TestStep{Config: config("sesame-1", "1"), Check: resource.ComposeAggregateTestCheckFunc(hasEntry(t, c, "secret", "sesame-1"), notKept("sesame"))},
		resource.TestStep{Config: config("sesame-2", "1"), PlanOnly: true},
		resource.TestStep{Config: config("sesame-2", "2"), Check: resource.ComposeAggregateTestCheckFunc(hasEntry(t, c, "secret", "sesame-2"), notKept("sesame"))},
		resource.TestStep{
			PreConfig: writeEntry(t, c, "secret", "sesame-3"), Config: config("sesame-2", "2"),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, entryAddress),
			Check:            resource.ComposeAggregateTestCheckFunc(hasEntry(t, c, "secret", "sesame-2"), notKept("sesame")),
		},
	)
}

// TestAccEntryWait: apply succeeds only when all handlers have succeeded, and otherwise names the members.
func TestAccEntryWait(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("the handler is a shell script")
	}
	good := filepath.Join(t.TempDir(), "good")
	cluster := agenttest.Cluster(t, "kv", 2, func(i int, cfg *agent.Config) {
		if i == 1 {
			cfg.EventHandlers = []string{"entry:app/=grep -q good || test -e " + good + " || { echo 'not \033good'; exit 1; }"}
		}
	})
	wait := func(value string) string {
		return entryConfig(cluster[0], "app/x", fmt.Sprintf("value = %q\n  wait = { timeout = \"%s\" }", value, map[bool]string{true: "1m", false: "6s"}[value == "good"]))
	}
	apply(t,
		resource.TestStep{Config: wait("good"), Check: resource.TestCheckResourceAttr(entryAddress, "complete", "true")},
		resource.TestStep{Config: wait("bad"), ExpectError: saying("1 of 2 members have not applied the entry:\n  - kv-2: handler")},
		resource.TestStep{
			PreConfig: func() {
				if err := os.WriteFile(good, nil, 0o600); err != nil {
					t.Fatal(err)
				}
			},
			Config:           strings.Replace(wait("bad"), "6s", "1m", 1),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, entryAddress),
			Check:            resource.TestCheckResourceAttr(entryAddress, "complete", "true"),
		},
		resource.TestStep{Config: strings.Replace(wait("bad"), "6s", "1m", 1), PlanOnly: true},
	)
}

// TestAccEntryHandover runs a replacement and a rename with Terraform itself.
func TestAccEntryHandover(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "kv-1", nil)
	c := agenttest.Dial(t, a)
	before := entryConfig(a, "k", "value = \"v\"\n  overwrite = true\n  lifecycle { create_before_destroy = true }")
	renamed := strings.Replace(entryConfig(a, "k", `value = "w"`), `"e"`, `"renamed"`, 1)
	const moved = "moved {\n  from = gossip_entry.e\n  to = gossip_entry.renamed\n}\n"
	apply(t,
		resource.TestStep{Config: before},
		resource.TestStep{Config: before, Taint: []string{entryAddress}, Check: hasEntry(t, c, "k", "v")},
		resource.TestStep{Config: entryConfig(a, "k", `value = "v"`)},
		resource.TestStep{Config: renamed, ExpectError: saying("and creates another")},
		resource.TestStep{Config: renamed + moved, Check: hasEntry(t, c, "k", "w")},
		// Two resources have the entry, as after an interrupted apply. Then one of them is destroyed.
		resource.TestStep{Config: renamed + "resource \"gossip_entry\" \"twin\" {\n  key = \"k\"\n  value = \"w\"\n  overwrite = true\n}\n"},
		resource.TestStep{Config: renamed, Check: hasEntry(t, c, "k", "w")},
	)
	if err := hasEntry(t, c, "k", "")(nil); err != nil {
		t.Error("after destroy:", err)
	}
}
