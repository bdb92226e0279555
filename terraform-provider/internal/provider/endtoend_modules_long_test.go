//go:build long

package provider

import (
	"encoding/json"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// An agent starts and joins with the output of the module.
func TestAgentBootstrapForReal(t *testing.T) {
	t.Parallel()
	first := agenttest.Start(t, "first", nil)
	w := module(t, "agent-bootstrap")
	settings := `-var=settings={node_name="second",bind="127.0.0.1:0",rpc_addr="127.0.0.1:0",snapshot_path="` + filepath.Join(t.TempDir(), "snapshot") + `"}`
	w.Run(t, "apply", "-auto-approve", `-var=retry_join=["`+first.GossipAddr()+`"]`, `-var=tags={"svc:web"="8080"}`, settings,
		"-var=encrypted=false", "-var=restrict_users=false")
	var config map[string]any
	text := w.Run(t, "output", "-raw", "agent_config")
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "agent.json")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "gossip")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "github.com/gossip/gossip/agent/cmd/gossip").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	second := exec.Command(program, "agent", "-config-file="+file)
	second.Env = append(os.Environ(), "STATE_DIRECTORY="+t.TempDir())
	if err := second.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = second.Process.Kill() // it may be gone
		_ = second.Wait()         // killed
	})
	agenttest.WaitFor(t, first, "the second agent with its service", func(members []api.Member) bool {
		return slices.ContainsFunc(members, func(m api.Member) bool { return m.Name == "second" && m.Tags["svc:web"] == "8080" })
	})
}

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
