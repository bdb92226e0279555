//go:build unix

package provider

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// bootingFleet is a workspace with a join and an event that have only default arguments, and with
// machines that boot only after the agent has tried to join them.
type bootingFleet struct {
	*workspace
	t       *testing.T
	names   []string // of all agents, sorted
	peers   []string
	late    []lateMachine
	knocked chan struct{} // receives when the agent has tried a late machine
}

type lateMachine struct {
	name   string
	refuse net.Listener // holds the gossip address until the boot
}

// newBootingFleet starts the agent of the provider, and one machine that is up at once.
func newBootingFleet(t *testing.T) *bootingFleet {
	f := &bootingFleet{workspace: newWorkspace(t), t: t, names: []string{"edge", "web-0"}, knocked: make(chan struct{}, 1)}
	f.UseDevOverrides(t)
	f.env = append(f.env, "GOSSIP_RPC_ADDR="+f.start("edge", loopback.Addr(t)).RPCAddr())
	f.peers = []string{f.start("web-0", loopback.Addr(t)).GossipAddr()}
	return f
}

func (f *bootingFleet) start(name, address string) *agent.Agent {
	return agenttest.Start(f.t, name, func(cfg *agent.Config) {
		cfg.Bind = address
		cfg.EventHandlers = []string{fmt.Sprintf(`user:deploy=echo %s >>"%s/ran-$(cat)"`, name, f.Dir)}
	})
}

// order adds machines that have not booted.
func (f *bootingFleet) order(n int) {
	for range n {
		listener, err := net.Listen("tcp", loopback.Addr(f.t))
		succeeds(f.t, err)
		f.t.Cleanup(func() { listener.Close() })
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				conn.Close()
				select {
				case f.knocked <- struct{}{}:
				default:
				}
			}
		}()

		name := fmt.Sprint("web-", len(f.peers))
		f.names = append(f.names, name)
		f.peers = append(f.peers, listener.Addr().String())
		f.late = append(f.late, lateMachine{name, listener})
	}
}

// configure writes the plan. As in a cloud, the address of a new machine is known only in the apply.
func (f *bootingFleet) configure(release string, dependsOn bool) {
	order := ""
	if dependsOn {
		order = "depends_on = [gossip_join.this]"
	}
	f.Write(f.t, "main.tf", source+fmt.Sprintf(`
resource "terraform_data" "machine" {
  for_each = toset(["%s"])
  input    = each.key
}
resource "gossip_join" "this" {
  peers = [for machine in terraform_data.machine : machine.output]
}
resource "gossip_event" "deploy" {
  name    = "deploy"
  payload = %q
  %s
}
`, strings.Join(f.peers, `", "`), release, order))
}

// apply runs Terraform with these options, and boots the late machines meanwhile. With -out, it saves
// the plan first.
func (f *bootingFleet) apply(options string) (out string, err error) {
	args := strings.Fields("apply -auto-approve " + options)
	if plan, saved := strings.CutPrefix(options, "-out="); saved {
		if out, err = f.Try(f.t, "plan", options); err != nil {
			return out, err
		}
		args = []string{"apply", plan}
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		out, err = f.Try(f.t, args...)
	}()
	for {
		select {
		case <-done:
			return out, err
		case <-f.knocked:
			for _, machine := range f.late {
				machine.refuse.Close()
				f.start(machine.name, machine.refuse.Addr().String())
			}
			f.late = nil
		}
	}
}

// deploy applies a release. Each machine must have run its handler once when the apply succeeds, and
// only a plan without depends_on may fail.
func (f *bootingFleet) deploy(release, options string, dependsOn bool) {
	f.t.Helper()
	f.configure(release, dependsOn)
	out, err := f.apply(options)
	if err != nil && !dependsOn && strings.Contains(out, "depends_on") {
		return
	}

	text, _ := os.ReadFile(filepath.Join(f.Dir, "ran-"+release)) // missing if no handler has run
	if ran := slices.Sorted(strings.FieldsSeq(string(text))); err != nil || !slices.Equal(ran, f.names) {
		f.t.Fatalf("the handler has run on %v, want %v; the apply has ended with %v:\n%s", ran, f.names, err, out)
	}
}

// The long tests repeat this, and vary it.
func TestMachinesThatBootLate(t *testing.T) {
	t.Parallel()
	f := newBootingFleet(t)
	f.order(2)
	f.configure("v1", false)
	if out, err := f.Try(t, "plan"); err == nil || !strings.Contains(out, "depends_on") {
		t.Errorf("the plan without depends_on has ended with %v:\n%s", err, out)
	}
	f.deploy("v1", "", true)
}
