package agent_test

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
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestEventsDuringRestart: an agent that restarts handles each missed event once, no matter how it
// rejoins.
func TestEventsDuringRestart(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("the handler is a line for sh")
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
			a := agenttest.Start(t, "a", nil)
			start := func() *agent.Agent {
				b := agenttest.Start(t, "b", func(cfg *agent.Config) {
					change(cfg, dir, a.GossipAddr())
					cfg.EventHandlers = []string{"user=echo $GOSSIP_USER_EVENT >>" + handled}
				})
				return b
			}
			var want []string
			fire := func(name string) {
				t.Helper()
				if err := a.UserEvent(name, nil, false); err != nil {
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
			agenttest.WaitMembers(t, b, 2, "alive")
			for i := range 5 {
				fire(fmt.Sprintf("%d-up", i))
				check()
				agenttest.Stop(t, b)
				fire(fmt.Sprintf("%d-x-down", i))
				fire(fmt.Sprintf("%d-y-down", i))
				b = start()
				check()
			}
		})
	}
}

// TestDataDirThatCannotBeUsed: if the data directory cannot be used, the agent starts, logs one
// warning, and confirms no change as saved.
func TestDataDirThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, path := range map[string]string{"x": file, "file": dir} {
		cfg := agenttest.Config(name)
		cfg.DataDir = path
		log := &harness.Buffer{}
		a, err := agent.New(cfg, agent.Options{LogOutput: log})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Start(t.Context()); err != nil {
			t.Fatalf("agent %s with the data directory %s does not start: %v", name, path, err)
		}
		c, ctx := agenttest.Dial(t, a), t.Context()
		written, err := c.KVWrite(ctx, api.KVWrite{Key: "k"})
		report, doctorErr := c.Doctor(ctx, api.DoctorRequest{})
		for what, got := range map[string]any{
			"entry": fmt.Sprint(written.Unsaved, err), "doctor": fmt.Sprint(report, doctorErr),
			"freeze":      c.KVFreeze(ctx, true, "test"),
			"tag":         c.UpdateTags(ctx, map[string]string{"a": "b"}, nil),
			"maintenance": c.ServiceMaintenance(ctx, api.ServiceMaintenanceRequest{On: true}),
		} {
			if !strings.Contains(fmt.Sprint(got), "data_dir: unusable folder") {
				t.Errorf("agent %s, %s: got %v", name, what, got)
			}
		}
		agenttest.Stop(t, a)
		if n := strings.Count(log.String(), "will forget its cluster"); n != 1 {
			t.Errorf("agent %s with the data directory %s logs %d warnings, want 1:\n%s", name, path, n, log)
		}
	}
}

// TestFilesThatCannotBeRead: they may be intact, so the agent does not start without them.
func TestFilesThatCannotBeRead(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"services.json", "tag-changes.json", "kv.db"} {
		cfg := agenttest.Config("a")
		cfg.DataDir = t.TempDir()
		path := filepath.Join(cfg.DataDir, "a", name)
		if err := os.MkdirAll(path, 0o700); err != nil { // also root cannot read a folder
			t.Fatal(err)
		}
		a, err := agent.New(cfg, agent.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err = a.Start(t.Context()); err == nil {
			agenttest.Stop(t, a)
		}
		if _, missing := os.Stat(path); missing != nil || !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("%s: the start returns %v; the file: %v", name, err, missing)
		}
	}
}

// TestRestartWithoutMemory: the first agent of a cluster restarts without saved peers, such as a
// container without a volume. The other members still probe it, and it requests their state.
// Without this, it would rejoin only after about a minute.
func TestRestartWithoutMemory(t *testing.T) {
	t.Parallel()
	addr := loopback.Addr(t)
	first := func(cfg *agent.Config) { cfg.Bind, cfg.Profile = addr, "wan" }
	a := agenttest.Start(t, "a", first)
	for _, name := range []string{"b", "c"} {
		agenttest.Start(t, name, func(cfg *agent.Config) { cfg.StartJoin, cfg.Profile = []string{addr}, "wan" })
	}
	agenttest.WaitMembers(t, a, 3, "alive")
	agenttest.Stop(t, a)
	a = agenttest.Start(t, "a", first)
	start := time.Now()
	agenttest.WaitMembers(t, a, 3, "alive")
	if took := time.Since(start); took > 15*time.Second {
		t.Errorf("the agent was alone for %v", took)
	}
}
