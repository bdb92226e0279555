package members

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// TestEventsDuringRestart: an agent that restarts handles each missed event once, no matter how it
// rejoins.
func TestEventsDuringRestart(t *testing.T) {
	t.Parallel()
	handler := "user=echo $GOSSIP_USER_EVENT >>"
	if runtime.GOOS == "windows" {
		handler = "user=echo %GOSSIP_USER_EVENT% >>"
	}
	for name, change := range map[string]func(cfg *agent.Config, dir, seed string){
		"snapshot and retry_join": func(cfg *agent.Config, dir, seed string) {
			cfg.SnapshotPath, cfg.RetryJoin = filepath.Join(dir, "snapshot"), []string{seed}
		},
		"data_dir and start_join": func(cfg *agent.Config, dir, seed string) { cfg.DataDir, cfg.StartJoin = dir, []string{seed} },
		"data_dir alone":          func(cfg *agent.Config, dir, _ string) { cfg.DataDir = dir },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			handled := filepath.Join(dir, "handled")
			a := nodetest.Start(t, "a", nil)
			start := func() *node.Agent {
				b := nodetest.Start(t, "b", func(cfg *agent.Config) {
					change(cfg, dir, a.GossipAddr())
					cfg.EventHandlers = []string{handler + handled}
				})
				return b
			}
			var want []string
			fire := func(name string) {
				t.Helper()
				if err := a.Session().UserEvent(name, nil, false); err != nil {
					t.Fatal(err)
				}
				want = append(want, name)
			}
			check := func() {
				t.Helper()
				var got []string
				agenttest.Poll(t, "all events", func() bool {
					text, _ := os.ReadFile(handled)
					got = strings.Fields(string(text))
					return len(got) >= len(want)
				}, func() string { return fmt.Sprintf("handled %v, want %v", got, want) })
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Fatalf("handled %v, want %v", got, want)
				}
			}

			b := start()
			if name == "data_dir alone" {
				if _, err := b.Join(t.Context(), []string{a.GossipAddr()}, false); err != nil {
					t.Fatal(err)
				}
			}
			nodetest.WaitMembers(t, b, 2, "alive")
			for i := range 5 {
				fire(fmt.Sprintf("%d-up", i))
				check()
				nodetest.Stop(t, b)
				fire(fmt.Sprintf("%d-x-down", i))
				fire(fmt.Sprintf("%d-y-down", i))
				b = start()
				check()
			}
		})
	}
}

// TestRestartWithoutMemory: the first agent of a cluster restarts without saved peers, such as a
// container without a volume. The other members still probe it, and it requests their state.
// Without this, it would rejoin only after about a minute.
func TestRestartWithoutMemory(t *testing.T) {
	t.Parallel()
	addr := loopback.Addr(t)
	first := func(cfg *agent.Config) { cfg.Bind, cfg.Profile = addr, "wan" }
	a := nodetest.Start(t, "a", first)
	for _, name := range []string{"b", "c"} {
		nodetest.Start(t, name, func(cfg *agent.Config) { cfg.StartJoin, cfg.Profile = []string{addr}, "wan" })
	}
	nodetest.WaitMembers(t, a, 3, "alive")
	nodetest.Stop(t, a)
	a = nodetest.Start(t, "a", first)
	start := time.Now()
	nodetest.WaitMembers(t, a, 3, "alive")
	if took := time.Since(start); took > 15*time.Second {
		t.Errorf("the agent was alone for %v", took)
	}
}
