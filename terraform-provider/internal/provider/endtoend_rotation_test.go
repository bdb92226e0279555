package provider

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// Whichever step of a rotation fails, the next apply leaves only the key in use. As with an
// ephemeral resource, each run has another key.
func TestRepeatedRotationLeavesNoKey(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*fakeAgent){
		"a node does not respond": func(a *fakeAgent) { a.Mute(math.MaxInt) },
		"the key cannot be installed or removed": func(a *fakeAgent) {
			a.RefuseKeys(map[string]string{"n2": "disk full"})
			a.Fail(api.CommandRemoveKey, "disk full")
		},
		"the key cannot be used": func(a *fakeAgent) { a.Fail(api.CommandUseKey, "disk full") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agent := newFakeAgent(t, "n1", "")
			agent.BecomeOurs()
			agent.SetKeys(3, numberedKey(0), map[string]int{numberedKey(0): 3})
			w := module(t, "key-rotation", "GOSSIP_RPC_ADDR="+agent.Addr())
			w.Write(t, "provider.tf", `provider "gossip" { request_timeout = "3s" }`) // the wait for a silent node
			w.Run(t, "apply", "-auto-approve", "-var=key_version=1", "-var=key="+numberedKey(1))
			w.Run(t, "plan", "-out=plan", "-var=key_version=2", "-var=key="+numberedKey(2))
			fail(agent)
			if out, err := w.Try(t, "apply", "-var=key="+numberedKey(2), "plan"); err == nil {
				t.Fatalf("the rotation did not fail:\n%s", out)
			}
			agent.Mute(0)
			agent.RefuseKeys(nil)
			agent.Fail(api.CommandUseKey, "")
			agent.Fail(api.CommandRemoveKey, "")
			out := w.Run(t, "apply", "-auto-approve", "-var=key_version=2", "-var=key="+numberedKey(3))
			keys, primary := agent.Keys()
			if len(keys) != 2 || keys[numberedKey(0)] != 3 || keys[primary] != 3 || !slices.Contains([]string{numberedKey(2), numberedKey(3)}, primary) {
				t.Errorf("the keys are %v, and the primary one is %s:\n%s", slices.Sorted(maps.Keys(keys)), primary, out)
			}
			w.Run(t, "plan", "-detailed-exitcode", "-var=key_version=2", "-var=key="+numberedKey(4)) // fails if there is any change
		})
	}
}

// A node gets the new key and fails. It returns with that key after a second attempt.
func TestRotationRemovesKeyOfReturningNode(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.BecomeOurs()
	agent.SetKeys(2, numberedKey(0), map[string]int{numberedKey(0): 2})
	agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil))
	w := module(t, "key-rotation", "GOSSIP_RPC_ADDR="+agent.Addr())
	w.Write(t, "provider.tf", `provider "gossip" { retry = { max = 0 } }`)
	w.Run(t, "apply", "-auto-approve", "-var=key_version=1", "-var=key="+numberedKey(1))
	agent.AfterCalls(api.CommandInstallKey, 1, func() {
		agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "failed", nil))
		agent.RiskKeys(api.KeyRisk{Member: "n2", Reason: api.KeyMemberAbsent, Text: "has failed"})
	})
	for _, key := range []string{numberedKey(2), numberedKey(3)} {
		if out, err := w.Try(t, "apply", "-auto-approve", "-var=key_version=2", "-var=key="+key); err == nil {
			t.Fatalf("the rotation did not fail:\n%s", out)
		}
	}
	keys, primary := agent.Keys()
	keys[numberedKey(2)] = 1
	agent.SetKeys(2, primary, keys)
	agent.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil))
	agent.RiskKeys()
	out := w.Run(t, "apply", "-auto-approve", "-var=key_version=2", "-var=key="+numberedKey(4))
	if keys, primary := agent.Keys(); !maps.Equal(keys, map[string]int{numberedKey(0): 2, numberedKey(4): 2}) || primary != numberedKey(4) {
		t.Errorf("the keys are %v, and the primary one is %s:\n%s", keys, primary, out)
	}
}
