//go:build long

package programs_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// TestMixedForceLeave removes dead members of each kind with agents of each kind. A live member
// refutes.
func TestMixedForceLeave(t *testing.T) {
	mixed(t, func(m *mix) {
		agents := []*harness.Agent{m.start("gossip1")}
		first := "-join=" + agents[0].Gossip
		agents = append(agents, m.start("serf1", first))
		var victims []*harness.Agent
		for _, name := range []string{"gossip-forced", "serf-forced", "gossip-pruned", "serf-pruned"} {
			victims = append(victims, m.start(name, first))
		}
		m.agree(agents, "alive", names(victims)...)

		for i, a := range agents {
			other := agents[1-i]
			// The leave intent may be lost, but must not be repeated too soon. If a leave and a
			// refutation have the same Lamport time, Serf applies the one that arrives first, and
			// gossip needs a minute to correct this.
			m.eventually(func() error {
				// gossip's command would refuse a live member.
				if r := m.cli("serf", a, "force-leave", other.Name); r.Code != 0 {
					return fmt.Errorf("force-leave on %s: %s", a.Name, r.Stdout)
				}
				soon, cancel := context.WithTimeout(m.ctx, 5*time.Second)
				defer cancel()
				return harness.Eventually(soon, func() error {
					if !strings.Contains(other.Log(), "Refuting an older leave intent") {
						return fmt.Errorf("%s has not refuted that it left", other.Name)
					}
					return nil
				}, m.running...)
			})
			m.agree(agents, "alive", other.Name)
			// Serf reports success for an unknown name.
			if r := m.cli("gossip", a, "force-leave", "nobody"); r.Code != 1 || !strings.Contains(r.Stderr, "no such member") {
				m.Errorf("force-leave of an unknown member on %s: exit code %d, %s", a.Name, r.Code, r.Stderr)
			}
		}

		for _, v := range victims {
			m.kill(v)
		}
		m.agree(agents, "failed", names(victims)...)
		// If the leave intent reaches only dead members, it is lost. So repeat it until all members
		// have it.
		remove := func(from int, status string, args ...string) {
			m.Helper()
			m.eventually(func() error {
				m.must(agents[from], "force-leave", args...)
				for _, a := range agents {
					name := args[len(args)-1]
					if got := must(a.Members(m.ctx))(m.T)[name].Status; got != status {
						return fmt.Errorf("%s sees %s as %q, want %q", a.Name, name, got, status)
					}
				}
				return nil
			})
		}
		remove(0, "left", "serf-forced")
		remove(1, "left", "gossip-forced")
		remove(0, "", "-prune", "serf-pruned")
		remove(1, "", "-prune", "gossip-pruned")
		// A member that left can also be removed from the list.
		remove(0, "", "-prune", "gossip-forced")
		remove(1, "", "-prune", "serf-forced")

		// The member can return.
		for _, v := range victims {
			m.again(v, m.program(v.Name), "-join="+agents[1].Gossip)
		}
		m.agree(agents, "alive", names(victims)...)
	})
}

// TestMixedRejoin kills an agent and starts it again with only its snapshot. It rejoins, handles no
// event twice, and handles events that it missed. This also applies if the other program uses the
// snapshot.
func TestMixedRejoin(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"gossip", "serf"} {
		for _, after := range []string{"gossip", "serf"} {
			t.Run(before+" to "+after, func(t *testing.T) {
				t.Parallel()
				m := newMix(t)
				agents := []*harness.Agent{m.start("gossip1")}
				agents = append(agents, m.start("serf1", "-join="+agents[0].Gossip))
				snapshot := m.stage.Path("snapshot")
				flags := []string{"-snapshot=" + snapshot, m.writes(before+"-x", "user")}
				x := m.start(before+"-x", append(flags, "-join="+agents[0].Gossip)...)
				m.agree(append(agents, x), "alive", "gossip1", "serf1", x.Name)

				// A Serf agent flushes its snapshot only when it writes to it. So send events until
				// the snapshot is complete. Use one agent for this, because two agents could use
				// the same Lamport time.
				var told []string
				m.eventually(func() error {
					event := fmt.Sprintf("before-%d", len(told))
					m.must(agents[0], "event", "-coalesce=false", event)
					told = append(told, event+" ")
					m.written(x, "user", slices.Clone(told)...)
					b, err := os.ReadFile(snapshot)
					for _, part := range []string{"alive: gossip1 ", "alive: serf1 ", fmt.Sprintf("event-clock: %d\n", len(told)-1)} {
						if err == nil && !strings.Contains(string(b), part) {
							err = fmt.Errorf("the snapshot has no %q: %q", part, b)
						}
					}
					return err
				})
				last := told[len(told)-1]
				if before == "gossip" { // gossip writes its snapshot at once
					m.eventually(func() error {
						b, err := os.ReadFile(snapshot)
						if part := fmt.Sprintf("event-clock: %d\n", len(told)); err == nil && !strings.Contains(string(b), part) {
							err = fmt.Errorf("the snapshot has no %q: %q", part, b)
						}
						return err
					})
				}
				m.kill(x)
				m.agree(agents, "failed", x.Name)
				for i, a := range agents {
					m.must(a, "event", "-coalesce=false", fmt.Sprintf("between-%d", i))
					told = append(told, fmt.Sprintf("between-%d ", i))
				}
				program := "gossip"
				if after == "serf" {
					program = m.serf
				}
				x = m.again(x, program, flags...)
				m.agree(append(agents, x), "alive", "gossip1", "serf1", x.Name)
				m.must(x, "event", "-coalesce=false", "after")
				told = append(told, "after ")
				// The newest event from before the restart may be missing in Serf's snapshot. It is
				// then handled again.
				m.eventually(func() error {
					got := lines(m.stage.Path(x.Name + ".user"))
					if before == "serf" && len(got) == len(told)+1 {
						i := slices.Index(got, last)
						if j := slices.Index(got[i+1:], last); j >= 0 {
							got = slices.Delete(got, i+1+j, i+2+j)
						}
					}
					slices.Sort(got)
					if want := slices.Sorted(slices.Values(told)); !slices.Equal(got, want) {
						return fmt.Errorf("%s was told %q, want %q", x.Name, got, want)
					}
					return nil
				})
			})
		}
	}
}

// TestMixedConflict: if two agents have the same name, the first one stays, and the other one exits
// with code 0, as in Serf.
func TestMixedConflict(t *testing.T) {
	mixed(t, func(m *mix) {
		agents := []*harness.Agent{m.start("gossip1")}
		first := "-join=" + agents[0].Gossip
		agents = append(agents, m.start("serf1", first), m.start("gossip2", first), m.start("serf2", first))
		m.agree(agents, "alive", names(agents)...)
		for i, old := range agents[2:] {
			program := []string{m.serf, "gossip"}[i] // the other one
			addr := must(loopback.FreeAddr(harness.Loopback(8)))(m.T)
			// It joins the old agent. Otherwise that agent would not learn of the conflict, because
			// members do not forward conflicting addresses.
			args := []string{"agent", "-node=" + old.Name, "-bind=" + addr, "-rpc-addr=" + must(loopback.FreeAddr(harness.Loopback(8)))(m.T), "-join=" + old.Gossip}
			if program == "gossip" {
				args = append(args, "-dns-addr=")
			}
			p := m.launch("second-"+old.Name, program, append(args, m.flags...)...)
			if code := m.exitCode(p); code != 0 || !strings.Contains(p.Log(), "minority in name conflict resolution") {
				m.Errorf("the second %s ended with exit code %d:\n%s", old.Name, code, p.Log())
			}
			m.eventually(func() error {
				if !strings.Contains(old.Log(), "majority in name conflict resolution") {
					return fmt.Errorf("%s has won no vote", old.Name)
				}
				return nil
			})
			m.agree(agents, "alive", old.Name)
			for _, a := range agents {
				if got := must(a.Members(m.ctx))(m.T)[old.Name].Addr; got != old.Gossip {
					m.Errorf("%s has %s at %s, want %s", a.Name, old.Name, got, old.Gossip)
				}
			}
		}
	})
}

// TestMixedReusedAddress moves a Serf agent to another cluster while a gossip agent is down. The
// gossip agent still has its name and address. The member that stays runs gossip, too: Serf would go on
// sending packets to that address, and checks nothing.
func TestMixedReusedAddress(t *testing.T) {
	t.Parallel()
	m := newMix(t)
	m.flags = append(m.flags, "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==")
	snapshot := "-snapshot=" + m.stage.Path("snapshot")
	stays := m.start("gossip-stays")
	moves, down := m.start("serf-moves", "-join="+stays.Gossip), m.start("gossip-down", snapshot, "-join="+stays.Gossip)
	m.agree([]*harness.Agent{stays, moves, down}, "alive", stays.Name, moves.Name, down.Name)
	m.eventually(func() error {
		b, err := os.ReadFile(m.stage.Path("snapshot"))
		if err == nil && strings.Count(string(b), "alive: ") != 3 {
			err = fmt.Errorf("the snapshot lacks members: %q", b)
		}
		return err
	})
	m.kill(down)
	m.must(moves, "leave")
	m.kill(moves)
	m.agree([]*harness.Agent{stays}, "left", moves.Name) // or it would contact the address again
	other := m.start("serf-other")
	moves = m.again(moves, m.serf, "-join="+other.Gossip)
	// An agent answers commands before it has joined.
	m.agree([]*harness.Agent{moves}, "alive", other.Name)
	down = m.again(down, "gossip", snapshot)
	m.agree([]*harness.Agent{stays, down}, "alive", stays.Name, down.Name)
	m.eventually(func() error {
		if log := down.Log(); !strings.Contains(log, "ignoring an agent of another cluster") {
			return fmt.Errorf("the agent has not rejected the peer: %s", log)
		}
		return nil
	})
	if members := must(moves.Members(m.ctx))(t); len(members) != 2 {
		t.Errorf("the other cluster has the members %v", members)
	}
}
