//go:build long

package main

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestSameAsSerf runs the commands of Serf and gossip against the same agents, first a Serf agent,
// then a gossip agent. It compares the output and the exit codes.
func TestSameAsSerf(t *testing.T) {
	t.Parallel()
	harness.Program(t, "serf")
	const key1, key2 = "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s=", "5K9OtfP7efFrNKe5WCQvXvnaXJ5cWP0SvXiwe0kkjM4="
	for _, program := range []string{"serf", "gossip"} {
		t.Run(program+" agent", func(t *testing.T) {
			t.Parallel()
			rpc, bind := startAgent(t, program, "alpha", "-encrypt", key1, "-tag", "role=web", "-event-handler", "query:load=echo 0.5")
			startAgent(t, program, "beta", "-encrypt", key1, "-tag", "note=a<b c", "-event-handler", "query:load=echo 0.5", "-join", bind)
			err := harness.Until("both are there", func() bool {
				return strings.Count(runProgram(t, "gossip", "members", "-rpc-addr", rpc).stdout, "alive") == 2
			})
			if err != nil {
				t.Fatal(err)
			}
			// Serf reports success for a live member. The tests in examples compare a failed one.
			if r := runProgram(t, "gossip", "force-leave", "-rpc-addr", rpc, "beta"); r.code != 1 {
				t.Errorf("force-leave of a live member: %+v", r)
			}
			for _, line := range [][]string{
				{"members"},
				{"members", "-detailed"},
				{"members", "-format", "json", "-name", "beta"},
				{"members", "-format=json", "-status", "left"},
				{"members", "--name", "nobody"},
				{"members", "-tag", "role=w.*", "-tag", "note="},
				{"info"},
				{"info", "-format", "json"},
				{"event", "deploy", "v1"},
				{"event", "-coalesce=false", "deploy"},
				{"event", "deploy", strings.Repeat("x", 600)},
				{"query", "load"},
				{"query", "-timeout", "1500ms", "-no-ack", "load", "payload"},
				{"query", "-format", "json", "-node", "beta", "-relay-factor", "1", "load"},
				{"query", "-timeout", "300ms", "nobody-knows"},
				{"query", "_serf_x"},
				{"reachability"},
				{"reachability", "-verbose"},
				{"rtt", "nobody"},
				{"rtt", "alpha", "alpha"},
				{"tags", "-set", "a=1", "-set", "b=2"},
				{"tags", "-delete", "a"},
				{"members", "-name", "alpha"},
				{"tags", "-set", "long=" + strings.Repeat("x", 600)},
				{"join", bind},
				{"keys", "-list"},
				{"keys", "-install", key2},
				{"keys", "-list"},
				{"keys", "-use", key2},
				{"keys", "-remove", key2},
				{"keys", "-remove", key1},
				{"keys", "-install", "abc"},
				{"keys", "-use", key1},
				{"monitor", "-log-level", "zzz"},
				{"members", "-rpc-auth", "wrong"},
				{"version"},
			} {
				args := append([]string{line[0], "-rpc-addr", rpc}, line[1:]...)
				if line[0] == "version" {
					args = line
				}
				// By default, queries end after some seconds. A busy host may need longer.
				difference := ""
				for range 5 {
					ours := runProgram(t, "gossip", args...)
					if line[0] == "version" { // the first two lines are Serf's
						ours.stdout = strings.Join(strings.SplitAfterN(ours.stdout, "\n", 3)[:2], "")
					}
					if difference = compare(runProgram(t, "serf", args...), ours); difference == "" {
						break
					}
				}
				if difference != "" {
					t.Errorf("%.60q: %s", line, difference)
				}
			}
		})
	}
}
