//go:build unix && long

package provider

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// joinBlock returns a gossip_join for these peers, with more arguments.
func joinBlock(more string, peers ...string) string {
	return fmt.Sprintf("resource \"gossip_join\" \"this\" {\npeers = [\"%s\"]\n%s\n}\n", strings.Join(peers, `", "`), more)
}

// workspaceAt returns a workspace that needs no init, for this agent.
func workspaceAt(t *testing.T, a *agent.Agent) *workspace {
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+a.RPCAddr())
	w.UseDevOverrides(t)
	return w
}

// In the wrong plan, the join comes last, as it does if the address of its peer is late.
func TestPlansWithAndWithoutDependsOn(t *testing.T) {
	t.Parallel()
	for address, arguments := range map[string]string{
		"gossip_event.this":        "name = \"deploy\"\nwait = {}",
		"gossip_deploy.this":       "service = \"web\"\nrelease = \"v1\"\ndrain = \"0s\"\nwatch = \"0s\"",
		"gossip_entry.this":        "key = \"k\"\nvalue = \"v\"",
		"gossip_key.this":          "generate = true",
		"data.gossip_members.this": "",
	} {
		for _, correct := range []bool{false, true} {
			t.Run(fmt.Sprint(address, "/", correct), func(t *testing.T) {
				t.Parallel()
				handlers := func(cfg *agent.Config) {
					cfg.EventHandlers = []string{"user:deploy=true", "entry:" + api.DeployKey("web") + "=true"}
				}
				a, peer := startWithKey(t, "n1", handlers), startWithKey(t, "n2", handlers)
				deployed{release{t: t, addr: a.RPCAddr()}}.register(a)

				kind := "resource"
				name, isData := strings.CutPrefix(strings.TrimSuffix(address, ".this"), "data.")
				if isData {
					kind = "data"
				}
				ofJoin, ofBlock := "depends_on = ["+address+"]", ""
				if correct {
					ofJoin, ofBlock = "", "depends_on = [gossip_join.this]"
				}
				w := workspaceAt(t, a)
				w.Write(t, "main.tf", source+joinBlock(ofJoin, peer.GossipAddr())+
					fmt.Sprintf("%s %q \"this\" {\n%s\n%s\n}\n", kind, name, arguments, ofBlock))

				planned := w.Run(t, "plan", "-out=plan")
				if strings.Contains(planned, aloneWarning) != (isData && !correct) {
					t.Errorf("the plan printed:\n%s", planned)
				}
				out := planned + w.Run(t, "apply", "plan")
				if warns := strings.Contains(out, aloneWarning) && strings.Contains(out, "depends_on"); warns == correct {
					t.Errorf("plan and apply printed:\n%s", out)
				}
			})
		}
	}
}

// Terraform runs both resources at once, so each apply has another order.
func TestEntryBesideAJoin(t *testing.T) {
	t.Parallel()
	for i := range 20 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			a, peer := agenttest.Start(t, "n1", nil), agenttest.Start(t, "n2", nil)
			c := agenttest.Dial(t, peer)
			writeEntry(t, c, "k", "theirs")()
			w := workspaceAt(t, a)
			w.Write(t, "main.tf", source+joinBlock("", peer.GossipAddr())+"resource \"gossip_entry\" \"k\" {\nkey = \"k\"\nvalue = \"ours\"\n}\n")

			out, err := w.Try(t, "apply", "-auto-approve")
			if strings.Contains(out, aloneWarning) {
				return
			}
			entry, _, readErr := c.KVGetStable(t.Context(), "k")
			succeeds(t, readErr)
			if err == nil || !strings.Contains(out, "already exists") || string(entry.Value) != "theirs" {
				t.Errorf("the cluster has %q, and the apply ended with %v:\n%s", entry.Value, err, out)
			}
		})
	}
}

// With the profile of tests, each silent peer takes a second.
func TestRemedyForSilentPeers(t *testing.T) {
	t.Parallel()
	var peers []string
	for range 13 {
		peers = append(peers, silentAddr(t))
	}
	peers = append(peers, "n2/"+agenttest.Start(t, "n2", nil).GossipAddr()) // sorts last
	w := workspaceAt(t, agenttest.Start(t, "n1", nil))
	apply := func(timeout string) (string, error) {
		w.Write(t, "main.tf", source+joinBlock(fmt.Sprintf("timeouts = { create = %q }", timeout), peers...))
		out, err := w.Try(t, "apply", "-auto-approve")
		return strings.Join(strings.Fields(out), " "), err
	}

	out, err := apply("4s")
	remedy := regexp.MustCompile("set `timeouts` to at least \"(.*?)\"").FindStringSubmatch(out)
	if err == nil || remedy == nil {
		t.Fatalf("the apply ended with %v: %s", err, out)
	}
	for _, peer := range peers {
		wantError(t, out, "- "+peer+": ")
	}

	if out, err = apply(remedy[1]); err != nil {
		t.Fatal(err, out)
	}
	wantError(t, out, "did not reach 13 of 14 peers")
}

func TestDeployLogsWhyItWaits(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+startOnlyHost(t, "n1", nil).RPCAddr(), "TF_LOG=warn")
	w.UseDevOverrides(t)
	w.Write(t, "main.tf", source+"resource \"gossip_deploy\" \"this\" {\nservice = \"typo\"\nrelease = \"v1\"\nwait_for_hosts = \"2s\"\n}\n")
	if out, err := w.Try(t, "apply", "-auto-approve"); err == nil || !strings.Contains(out, `waiting, because no host has a service "typo"`) {
		t.Errorf("the apply ended with %v:\n%s", err, out)
	}
}
