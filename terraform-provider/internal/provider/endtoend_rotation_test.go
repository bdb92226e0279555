package provider

import (
	"maps"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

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
