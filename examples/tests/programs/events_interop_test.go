package programs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// TestMixedReplay: past events are delivered to an agent that joins with -replay, but not to
// others.
func TestMixedReplay(t *testing.T) {
	mixed(t, func(m *mix) {
		olds := []*harness.Agent{m.start("gossip1", m.writes("gossip1", "user"))}
		olds = append(olds, m.start("serf1", m.writes("serf1", "user"), "-join="+olds[0].Gossip))
		m.agree(olds, "alive", names(olds)...)
		var past []string
		for _, a := range olds {
			for i := range 2 {
				// Here, the events arrive too far apart to be coalesced. A replay delivers them
				// together.
				m.must(a, "event", "past-"+a.Name, fmt.Sprint(i))
				past = append(past, fmt.Sprintf("past-%s %d", a.Name, i))
				for _, b := range olds {
					m.written(b, "user", slices.Clone(past)...)
				}
			}
		}
		told := map[*harness.Agent][]string{}
		for _, name := range []string{"gossip2", "serf2"} {
			for j, from := range olds {
				quiet, curious := fmt.Sprintf("%s-quiet-%d", name, j), fmt.Sprintf("%s-curious-%d", name, j)
				told[m.start(quiet, m.writes(quiet, "user"), "-join="+from.Gossip)] = nil
				told[m.start(curious, m.writes(curious, "user"), "-join="+from.Gossip, "-replay")] = past
			}
		}
		for a, want := range told {
			m.written(a, "user", slices.Clone(want)...)
		}
		m.must(olds[1], "event", "-coalesce=false", "new", "all")
		for a, want := range told {
			m.written(a, "user", append(slices.Clone(want), "new all")...)
		}
	})
}

// TestMixedMonitor: `monitor` of gossip and Serf shows the same for an event, with each kind of
// agent and sender.
func TestMixedMonitor(t *testing.T) {
	t.Parallel()
	m := newMix(t)
	agents := []*harness.Agent{m.start("gossip1")}
	agents = append(agents, m.start("serf1", "-join="+agents[0].Gossip))
	m.agree(agents, "alive", names(agents)...)
	var monitors []*harness.Process
	for _, a := range agents {
		for _, program := range []string{"serf", "gossip"} {
			path := program
			if program == "serf" {
				path = m.serf
			}
			p := m.launch("monitor-"+program+"-"+a.Name, path, "monitor", "-rpc-addr="+a.RPC, "-log-level=debug")
			m.eventually(func() error {
				if !strings.Contains(p.Log(), "Accepted client") { // a line from before, so that it listens
					return fmt.Errorf("%s shows %q", p.Name, p.Log())
				}
				return nil
			})
			monitors = append(monitors, p)
		}
	}
	for i, a := range agents {
		name := fmt.Sprintf("hello-%d", i)
		m.must(a, "event", "-coalesce=false", name, "pay load")
		// The Lamport time is the same for all members.
		for _, p := range monitors {
			payload := "\tPayload: []byte{0x70, 0x61, 0x79, 0x20, 0x6c, 0x6f, 0x61, 0x64}"
			if strings.HasPrefix(p.Name, "monitor-gossip") { // shows text as text
				payload = "\tPayload: \"pay load\""
			}
			want := []string{
				"\tCoalesce: false", "\tEvent: \"user\"", fmt.Sprintf("\tLTime: %d\n", i+1), fmt.Sprintf("\tName: %q", name), payload,
			}
			m.eventually(func() error {
				_, after, _ := strings.Cut(p.Log(), name) // in the block of the event, whose lines come in any order
				block := p.Log()[max(0, len(p.Log())-len(after)-400):]
				for _, line := range want {
					if !strings.Contains(block, line) {
						return fmt.Errorf("%s does not show %q:\n%s", p.Name, line, block)
					}
				}
				return nil
			})
		}
	}
}
