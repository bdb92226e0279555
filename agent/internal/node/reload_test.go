package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

func TestFailedReloadTellsWhatIsInUse(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tags")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var next agent.Config
	a := nodetest.Start(t, "reloaded", func(cfg *agent.Config) {
		next = cfg.Clone()
		cfg.TagsFile = filepath.Join(dir, "tags.json")
	})
	if err := a.Session().UpdateTags(t.Context(), map[string]string{"a": strings.Repeat("x", 300)}, nil); err != nil {
		t.Fatal(err)
	}
	next.EventHandlers = []string{"user:new=true"}

	next.Tags = map[string]string{"b": strings.Repeat("x", 300)} // too long only together
	if used, err := a.Reload(next); err == nil || errors.Is(err, config.ErrOthersApplied) || len(used.EventHandlers) != 0 {
		t.Errorf("long tags: got the handlers %q and %v", used.EventHandlers, err)
	}

	tags := filepath.Join(dir, "tags.json")
	if err := errors.Join(os.RemoveAll(tags), os.Mkdir(tags, 0o700)); err != nil {
		t.Fatal(err)
	}
	next.Tags = map[string]string{"b": "1"}
	if used, err := a.Reload(next); !errors.Is(err, config.ErrOthersApplied) || len(used.EventHandlers) != 1 {
		t.Errorf("no tags file: got the handlers %q and %v", used.EventHandlers, err)
	}
}
