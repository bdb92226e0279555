//go:build long

package provider

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-testing/echoprovider"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfversion"

	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

func ring(agent *fakeAgent, primary string, keys ...string) resource.TestCheckFunc {
	return verify(func() error { return checkKeys(agent, primary, keys...) })
}

func keyBlock(key, version, lifecycle string) string {
	return fmt.Sprintf(`
resource "gossip_key" "k" {
  key_wo         = %q
  key_wo_version = %q
  lifecycle {
    create_before_destroy = %s
  }
}
resource "gossip_primary_key" "p" {
  key_id = gossip_key.k.key_id
}
`, key, version, lifecycle)
}

func TestAccKeyRotation(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.BecomeOurs()
	agent.SetKeys(3, oldKey, map[string]int{oldKey: 3})
	apply(t,
		resource.TestStep{
			Config: provided(agent, keyBlock(firstKey, "1", "true")),
			Check: resource.ComposeAggregateTestCheckFunc(
				ring(agent, firstKey, oldKey, firstKey),
				resource.TestCheckResourceAttr("gossip_key.k", "key_id", fingerprint(t, firstKey)),
				resource.TestCheckResourceAttr("gossip_key.k", "complete", "true"),
				resource.TestCheckResourceAttr("gossip_primary_key.p", "consistent", "true"),
				notKept(firstKey),
			),
		},
		resource.TestStep{Config: provided(agent, keyBlock(firstKey, "1", "true")), PlanOnly: true},
		resource.TestStep{ // a fresh ephemeral value under the same version changes nothing
			Config: provided(agent, keyBlock(secondKey, "1", "true")), PlanOnly: true,
		},
		resource.TestStep{ // a new version of the same key neither installs nor removes
			Config:           provided(agent, keyBlock(firstKey, "1.1", "true")),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, "gossip_key.k"),
			Check: func(*terraform.State) error {
				if n := len(agent.Requests().KeyChanges); n != 2 {
					return errorf("keys were changed %d times, want 2: %v", n, agent.Requests().KeyChanges)
				}
				return nil
			},
		},
		resource.TestStep{ // the new one is installed, then used, then the old one removed
			Config:           provided(agent, keyBlock(secondKey, "2", "true")),
			ConfigPlanChecks: planned(plancheck.ResourceActionCreateBeforeDestroy, "gossip_key.k"),
			Check: resource.ComposeAggregateTestCheckFunc(ring(agent, secondKey, oldKey, secondKey), notKept(firstKey, secondKey), func(*terraform.State) error {
				changes := agent.Requests().KeyChanges
				want := []string{"install-key " + secondKey, "use-key " + secondKey, "remove-key " + firstKey}
				if got := changes[max(0, len(changes)-3):]; !slices.Equal(got, want) {
					return errorf("the keys were changed in the order %v, want %v", got, want)
				}
				return nil
			}),
		},
		resource.TestStep{ // a node came back without the key
			PreConfig:        func() { agent.SetKeys(3, secondKey, map[string]int{oldKey: 3, secondKey: 2}) },
			Config:           provided(agent, keyBlock(secondKey, "2", "true")),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, "gossip_key.k"),
			Check: func(*terraform.State) error {
				if keys, _ := agent.Keys(); keys[secondKey] != 3 {
					return errorf("the keys are %v", keys)
				}
				return nil
			},
		},
		resource.TestStep{ // and again; a fresh ephemeral value is not what it gets, as the version is the same
			PreConfig:        func() { agent.SetKeys(3, secondKey, map[string]int{oldKey: 3, secondKey: 2}) },
			Config:           provided(agent, keyBlock(firstKey, "2", "true")),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, "gossip_key.k"),
			Check: func(*terraform.State) error {
				if keys, _ := agent.Keys(); keys[secondKey] != 3 || keys[firstKey] != 0 {
					return errorf("the keys are %v", keys)
				}
				return nil
			},
		},
		resource.TestStep{ // the primary key was changed manually
			PreConfig:        func() { agent.SetKeys(3, oldKey, map[string]int{oldKey: 3, secondKey: 3}) },
			Config:           provided(agent, keyBlock(secondKey, "2", "true")),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, "gossip_primary_key.p"),
			Check:            ring(agent, secondKey, oldKey, secondKey),
		},
		resource.TestStep{
			Config: provided(agent, keyBlock(secondKey, "2", "true")), ResourceName: "gossip_key.k", ImportState: true,
			ImportStateId: fingerprint(t, secondKey), ImportStateVerify: true, ImportStateVerifyIdentifierAttribute: "key_id",
			ImportStateVerifyIgnore: []string{"key_wo_version", "require_all"},
		},
		resource.TestStep{
			Config: provided(agent, keyBlock(secondKey, "2", "true")), ResourceName: "gossip_primary_key.p", ImportState: true,
			ImportStateId: "primary", ImportStateVerify: true, ImportStateVerifyIdentifierAttribute: "key_id",
		},
		resource.TestStep{ // so that destroying may remove it
			PreConfig: func() { agent.SetKeys(3, oldKey, map[string]int{oldKey: 3, secondKey: 3}) },
			Config:    provided(agent, strings.ReplaceAll(keyBlock(secondKey, "2", "true"), "gossip_key.k.key_id", `"`+fingerprint(t, oldKey)+`"`)),
		},
	)
	if err := ring(agent, oldKey, oldKey)(nil); err != nil {
		t.Errorf("after destroying: %v", err)
	}
}

func TestAccKeyWithoutCreateBeforeDestroy(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetKeys(1, oldKey, map[string]int{oldKey: 1}) // of stock Serf, which does not say what its primary key is
	apply(t,
		resource.TestStep{Config: provided(agent, keyBlock(firstKey, "1", "false"))},
		resource.TestStep{Config: provided(agent, keyBlock(secondKey, "2", "false")), ExpectError: saying("set `create_before_destroy = true`")},
		resource.TestStep{
			PreConfig: func() { agent.SetKeys(1, oldKey, map[string]int{oldKey: 1, firstKey: 1}) },
			Config:    provided(agent, keyBlock(secondKey, "2", "false")),
			Check:     ring(agent, secondKey, oldKey, secondKey),
		},
		resource.TestStep{
			PreConfig: func() { agent.SetKeys(1, oldKey, map[string]int{oldKey: 1, secondKey: 1}) },
			Config:    provided(agent, keyBlock(secondKey, "2", "false")),
		},
	)
}

const ephemeralIsAChange = "terraform-plugin-testing takes a plan with an ephemeral resource for a change, although it has none"

// An ephemeral key is neither in the state nor in the plan. The identity stays the same if another
// client deletes the key.
func TestAccKeyEphemeral(t *testing.T) {
	t.Parallel()
	skipWithTofu(t, ephemeralIsAChange)
	agent := newFakeAgent(t, "n1", "")
	agent.SetKeys(1, oldKey, map[string]int{oldKey: 1})
	config := func(version string) string {
		return provided(agent, `
ephemeral "gossip_key" "new" {
  length = 24
}
resource "gossip_key" "k" {
  key_wo         = ephemeral.gossip_key.new.key
  key_wo_version = "`+version+`"
}
data "gossip_keyring" "r" {
  depends_on = [gossip_key.k]
}
`)
	}
	applyFrom(t, tfversion.Version1_11_0,
		resource.TestStep{
			Config: config("1"),
			Check: func(s *terraform.State) error {
				keys, _ := agent.Keys()
				for key := range keys {
					if err := notKept(key)(s); err != nil {
						return err
					}
				}
				return resource.ComposeAggregateTestCheckFunc(
					resource.TestCheckResourceAttr("data.gossip_keyring.r", "key_ids.#", "2"),
					resource.TestCheckResourceAttr("data.gossip_keyring.r", "consistent", "true"),
					resource.TestCheckNoResourceAttr("data.gossip_keyring.r", "primary_id"),
				)(s)
			},
		},
		resource.TestStep{Config: config("1"), PlanOnly: true},
		resource.TestStep{ // the key was removed manually
			PreConfig:        func() { agent.SetKeys(1, oldKey, map[string]int{oldKey: 1}) },
			Config:           config("1"),
			ConfigPlanChecks: planned(plancheck.ResourceActionCreate, "gossip_key.k"),
		},
	)
}

// The ephemeral key has the requested length and a fingerprint. It is different each time, and
// needs no agent.
func TestAccEphemeralKey(t *testing.T) {
	t.Parallel()
	skipWithTofu(t, ephemeralIsAChange)
	seen := map[string]bool{}
	step := func(name, arguments string, length int) resource.TestStep {
		return resource.TestStep{ // the echo is of another name in each, as it holds on to what it has
			Config: fmt.Sprintf(`
provider "gossip" {
  address = "127.0.0.1:1"
}
ephemeral "gossip_key" "new" {
  %s
}
provider "echo" {
  data = ephemeral.gossip_key.new
}
resource "echo" %q {}
`, arguments, name),
			Check: func(s *terraform.State) error {
				for _, r := range s.RootModule().Resources {
					key, id := r.Primary.Attributes["data.key"], r.Primary.Attributes["data.key_id"]
					if want, err := keyid.Of(key); err != nil || id != want {
						return errorf("the fingerprint is %q, want %q, %v", id, want, err)
					}
					if raw, err := base64.StdEncoding.DecodeString(key); err != nil || len(raw) != length {
						return errorf("the key has %d bytes, %v, want %d", len(raw), err, length)
					}
					if seen[key] {
						return errorf("the key was made before")
					}
					seen[key] = true
				}
				return nil
			},
		}
	}
	runCase(t, resource.TestCase{
		ProtoV6ProviderFactories: map[string]func() (tfprotov6.ProviderServer, error){
			"gossip": factories["gossip"], "echo": echoprovider.NewProviderServer(),
		},
		TerraformVersionChecks: []tfversion.TerraformVersionCheck{tfversion.SkipBelow(tfversion.Version1_10_0)},
		Steps:                  []resource.TestStep{step("default", "", 32), step("short", "length = 16", 16), step("middle", "length = 24", 24), step("long", "length = 32", 32)},
	})
}
