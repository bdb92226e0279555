package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/format"
)

func TestNewerServicesFileStopsTheStart(t *testing.T) {
	t.Parallel()
	cfg := config.Default()
	cfg.NodeName, cfg.DataDir, cfg.Bind = "a", t.TempDir(), "127.0.0.1:0"
	path, content := filepath.Join(cfg.NodeDir(), "services.json"), `{"format":2,"services":[]}`
	if err := errors.Join(os.MkdirAll(cfg.NodeDir(), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
	a, err := New(cfg, Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = a.Start(t.Context())
	if newer, ok := errors.AsType[*format.NewerError](err); !ok || newer.Name != path {
		t.Errorf("got %v, want an error about the format of %s", errors.Join(err, a.Stop(t.Context())), path)
	}
	if after, err := os.ReadFile(path); string(after) != content {
		t.Errorf("the file has changed: %q, %v", after, err)
	}
}
