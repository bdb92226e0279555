package node_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/wine"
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
			first := nodetest.Start(t, "first", func(cfg *agent.Config) { set(cfg, path) })
			cfg := agenttest.Config("second")
			set(&cfg, path)
			second, err := node.New(cfg, node.Options{})
			if err != nil {
				t.Fatal(err)
			}
			err = second.Start(t.Context())
			if err == nil || !strings.Contains(err.Error(), setting+": "+path+" is in use by agent first (process ") {
				t.Errorf("Start of a second agent = %v, want that the first uses the file", err)
			}
			nodetest.Stop(t, first)
			nodetest.Start(t, "third", func(cfg *agent.Config) { set(cfg, path) })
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
			peer := nodetest.Start(t, "peer", nil)
			for path, text := range map[string]string{tags: tt.tags, snapshot: "clo\x00\x00\x00alive: peer " + peer.GossipAddr() + "\n"} {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			a := nodetest.Start(t, "a", func(cfg *agent.Config) { cfg.TagsFile, cfg.SnapshotPath = tags, snapshot })
			if got := a.Tags(); !maps.Equal(got, tt.want) {
				t.Errorf("tags %v, want %v", got, tt.want)
			}
			nodetest.WaitMembers(t, a, 2, "alive")
		})
	}
}

func TestDataDirOfOneAgent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nodetest.Start(t, "twin", func(cfg *agent.Config) { cfg.DataDir = dir })
	cfg := agenttest.Config("twin")
	cfg.DataDir = dir
	second, err := node.New(cfg, node.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := second.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "is in use by agent twin (process ") {
		t.Errorf("Start of a second agent = %v, want that the first uses the directory", err)
	}
	nodetest.Start(t, "other", func(cfg *agent.Config) { cfg.DataDir = dir })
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
	a, err := node.New(cfg, node.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot use the saved data in "+folder) {
		t.Errorf("got %v", err)
	}
}

func TestDataDirOnAMissingDiskStopsTheStart(t *testing.T) {
	t.Parallel()
	wine.Lacks(t, "CreateSymbolicLink")
	cfg := agenttest.Config("a")
	cfg.DataDir = filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(t.TempDir(), "missing"), cfg.DataDir); err != nil {
		t.Skip(err)
	}
	a, err := node.New(cfg, node.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "the link "+cfg.DataDir) {
		t.Errorf("got %v", err)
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
		a, err := node.New(cfg, node.Options{LogOutput: log})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Start(t.Context()); err != nil {
			t.Fatalf("agent %s with the data directory %s does not start: %v", name, path, err)
		}
		c, ctx := nodetest.Dial(t, a), t.Context()
		written, err := c.KVWrite(ctx, api.KVWrite{Key: "k"})
		report, doctorErr := c.Doctor(ctx, api.DoctorRequest{})
		for what, got := range map[string]any{
			"entry": fmt.Sprint(written.Unsaved, err), "doctor": fmt.Sprint(report, doctorErr),
			"freeze":      c.KVFreeze(ctx, true, "test"),
			"tag":         c.UpdateTags(ctx, map[string]string{"a": "b"}, nil),
			"maintenance": c.ServiceMaintenance(ctx, api.ServiceMaintenanceRequest{On: true}),
		} {
			if !strings.Contains(fmt.Sprint(got), "data_dir: unusable directory") {
				t.Errorf("agent %s, %s: got %v", name, what, got)
			}
		}
		nodetest.Stop(t, a)
		if n := strings.Count(log.String(), "will forget its cluster"); n != 1 {
			t.Errorf("agent %s with the data directory %s logs %d warnings, want 1:\n%s", name, path, n, log)
		}
	}
}

// The programs of a user without a home must still register their services. The status has the warning.
func TestDefaultDataDirThatCannotBeCreated(t *testing.T) { // not parallel: it sets variables
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("STATE_DIRECTORY", filepath.Join(file, "gossip"))
	t.Setenv("LocalAppData", file)

	for dir, reported := range map[string]bool{config.DefaultDataDir(): true, "": false} {
		a := nodetest.Start(t, "a", func(cfg *agent.Config) { cfg.DataDir = dir })
		c, ctx := nodetest.Dial(t, a), t.Context()
		written, err := c.KVWrite(ctx, api.KVWrite{Key: "k"})
		err = errors.Join(err, c.ServiceMaintenance(ctx, api.ServiceMaintenanceRequest{On: true}),
			c.UpdateTags(ctx, map[string]string{"a": "b"}, nil))
		if err != nil || written.Unsaved != "" {
			t.Errorf("data_dir %q: got %v, %q", dir, err, written.Unsaved)
		}

		report, err := c.Doctor(ctx, api.DoctorRequest{})
		if err != nil || strings.Contains(fmt.Sprintf("%+v", report), "Code:"+codes.DataUnsaved) != reported {
			t.Errorf("data_dir %q: got %+v, %v", dir, report, err)
		}
		nodetest.Stop(t, a)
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
		a, err := node.New(cfg, node.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err = a.Start(t.Context()); err == nil {
			nodetest.Stop(t, a)
		}
		if _, missing := os.Stat(path); missing != nil || !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("%s: the start returns %v; the file: %v", name, err, missing)
		}
	}
}
