//go:build unix && long

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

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

				out, err := w.Try(t, "plan", "-out=plan")
				if (err == nil) != correct || strings.Contains(out, "depends_on") == correct {
					t.Fatalf("the plan has ended with %v:\n%s", err, out)
				}
				if correct {
					w.Run(t, "apply", "plan")
				}
			})
		}
	}
}

// Terraform starts both resources at once, so each run has another order.
func TestEntryBesideAJoin(t *testing.T) {
	t.Parallel()
	for i := range 20 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			a, peer := agenttest.Start(t, "n1", nil), agenttest.Start(t, "n2", nil)
			c := agenttest.Dial(t, peer)
			writeEntry(t, c, "k", "theirs")()
			w := workspaceAt(t, a)
			w.Write(t, "main.tf", source+joinBlock("", peer.GossipAddr())+"resource \"gossip_entry\" \"k\" {\nkey = \"k\"\nvalue = \"ours\"\n}\n")

			if out, err := w.Try(t, "apply", "-auto-approve"); err == nil {
				t.Errorf("the apply has succeeded:\n%s", out)
			}
			succeeds(t, checkEntry(t, c, "k", "theirs"))
		})
	}
}

// With depends_on, these are 20 applies: ten clusters are created, and then grow.
func TestMachinesThatBootLateInEachKindOfRun(t *testing.T) {
	t.Parallel()
	for _, dependsOn := range []bool{true, false} {
		for i := range 10 {
			options := []string{"", "-out=plan", "-parallelism=1"}[i%3]
			t.Run(fmt.Sprintf("%t/%d%s", dependsOn, i, options), func(t *testing.T) {
				t.Parallel()
				f := newBootingFleet(t)
				f.order(2)
				f.deploy("v1", options, dependsOn)
				if !dependsOn {
					f.deploy("v2", options, true)
				}

				f.order(1)
				f.deploy("v3", options, dependsOn)
			})
		}
	}
}

func TestModuleWaitsForMachinesThatBootLate(t *testing.T) {
	t.Parallel()
	f := newBootingFleet(t)
	f.order(1)
	succeeds(t, os.CopyFS(filepath.Join(f.Dir, "join"), os.DirFS(filepath.Join(modules, "cluster-join"))))
	f.Write(t, "main.tf", source+fmt.Sprintf(`
module "cluster" {
  source = "./join"
  peers  = [%q, %q]
}
output "members" { value = join(" ", module.cluster.members) }
`, f.peers[0], f.peers[1]))
	f.Run(t, "get")
	if out, err := f.apply(""); err != nil || !strings.Contains(out, `members = "edge web-0 web-1"`) {
		t.Errorf("the apply has ended with %v:\n%s", err, out)
	}
}

// The event starts the machine, through an agent that is no member.
func TestJoinAfterAnEventOfAnotherProviderBlock(t *testing.T) {
	t.Parallel()
	w := workspaceAt(t, startWithKey(t, "n1", withHandlers))
	w.Write(t, "main.tf", source+joinBlock("depends_on = [gossip_event.power]", startWithKey(t, "n2", withHandlers).GossipAddr())+`
provider "gossip" { alias = "early" }
resource "gossip_event" "power" {
  provider = gossip.early
  name     = "deploy"
}
`)
	w.Run(t, "apply", "-auto-approve")
}

func TestDestroyAfterTheMachinesHaveGone(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		dependsOn bool
		option    string
	}{{true, "-refresh=true"}, {false, "-refresh=false"}} {
		a := newFakeAgent(t, "n1", "")
		f := bootingFleet{workspace: newWorkspace(t, "GOSSIP_RPC_ADDR="+a.Addr()), t: t, peers: []string{"10.0.0.2"}}
		f.UseDevOverrides(t)
		f.configure("v1", true)
		f.Run(t, "apply", "-auto-approve")

		a.Kill(f.peers...)
		a.SetMembers()
		f.configure("v2", tt.dependsOn)
		f.Run(t, "destroy", "-auto-approve", tt.option)
		wantEvents(t, a, "deploy:v1")
	}
}

// It is not parallel, because it measures time.
func TestPlanForOneAgent(t *testing.T) {
	w := workspaceAt(t, agenttest.Start(t, "n1", withHandlers))
	w.Write(t, "main.tf", source+`
resource "gossip_event" "deploy" { name = "deploy" }
resource "gossip_entry" "greeting" {
  key   = "app/greeting"
  value = "hello"
}
data "gossip_members" "all" {}
`)
	start := time.Now()
	out := w.Run(t, "apply", "-auto-approve")
	took := time.Since(start)
	t.Logf("the apply took %s", took)
	if took > 5*time.Second || strings.Count(out, "Warning:") > 1 { // one is for dev_overrides
		t.Errorf("after %s, the apply has printed:\n%s", took, out)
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
		w.Write(t, "main.tf", source+joinBlock(fmt.Sprintf("min_contacted = 1\ntimeouts = { create = %q }", timeout), peers...))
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
