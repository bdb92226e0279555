package agent_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// TestFilesOfOneAgent: a second agent with the same file does not start, and the error names the first.
func TestFilesOfOneAgent(t *testing.T) {
	t.Parallel()
	for setting, set := range map[string]func(*agent.Config, string){
		"snapshot_path": func(cfg *agent.Config, path string) { cfg.SnapshotPath = path },
		"tags_file":     func(cfg *agent.Config, path string) { cfg.TagsFile = path },
	} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "file")
			first := agenttest.Start(t, "first", func(cfg *agent.Config) { set(cfg, path) })
			cfg := agenttest.Config("second")
			set(&cfg, path)
			second, err := agent.New(cfg, agent.Options{})
			if err != nil {
				t.Fatal(err)
			}
			err = second.Start(t.Context())
			if err == nil || !strings.Contains(err.Error(), setting+": "+path+" is in use by agent first (process ") {
				t.Errorf("Start of a second agent = %v, want that the first uses the file", err)
			}
			agenttest.Stop(t, first)
			agenttest.Start(t, "third", func(cfg *agent.Config) { set(cfg, path) })
		})
	}
}

// TestDamagedFiles: an agent starts with files that a crash has damaged.
func TestDamagedFiles(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		tags string
		want map[string]string
	}{
		"empty":      {"", map[string]string{}},
		"zero bytes": {"\x00\x00\x00\x00", map[string]string{}},
		"cut off":    {`{"zone": "a", "rack": "1`, map[string]string{"zone": "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			tags, snapshot := filepath.Join(dir, "tags"), filepath.Join(dir, "snapshot")
			peer := agenttest.Start(t, "peer", nil)
			for path, text := range map[string]string{tags: tt.tags, snapshot: "clo\x00\x00\x00alive: peer " + peer.GossipAddr() + "\n"} {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			a := agenttest.Start(t, "a", func(cfg *agent.Config) { cfg.TagsFile, cfg.SnapshotPath = tags, snapshot })
			if got := a.Tags(); !maps.Equal(got, tt.want) {
				t.Errorf("tags %v, want %v", got, tt.want)
			}
			agenttest.WaitMembers(t, a, 2, "alive")
		})
	}
}

func TestDataDirOfOneAgent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	agenttest.Start(t, "twin", func(cfg *agent.Config) { cfg.DataDir = dir })
	cfg := agenttest.Config("twin")
	cfg.DataDir = dir
	second, err := agent.New(cfg, agent.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := second.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "is in use by agent twin (process ") {
		t.Errorf("Start of a second agent = %v, want that the first uses the directory", err)
	}
	agenttest.Start(t, "other", func(cfg *agent.Config) { cfg.DataDir = dir })
}

// An agent that ran without its saved data would end a maintenance, and withdraw its services.
func TestUnusableFolderWithDataStopsTheStart(t *testing.T) {
	t.Parallel()
	cfg := agenttest.Config("a")
	cfg.DataDir = t.TempDir()
	folder := filepath.Join(cfg.DataDir, "a")
	err := errors.Join(os.MkdirAll(filepath.Join(folder, "snapshot.lock"), 0o700), os.WriteFile(filepath.Join(folder, "services.json"), []byte("{}"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	a, err := agent.New(cfg, agent.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot use the saved data in "+folder) {
		t.Errorf("got %v", err)
	}
}

func TestDataDirOnAMissingDiskStopsTheStart(t *testing.T) {
	t.Parallel()
	cfg := agenttest.Config("a")
	cfg.DataDir = filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(t.TempDir(), "missing"), cfg.DataDir); err != nil {
		t.Skip(err)
	}
	a, err := agent.New(cfg, agent.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "the link "+cfg.DataDir) {
		t.Errorf("got %v", err)
	}
}
