package kvhandler

import (
	"encoding/json"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// The agent can be killed at any moment, and its next start reads the file as it is then.
func TestScriptFileIsAlwaysComplete(t *testing.T) {
	t.Parallel()
	w := newWorker(Config{Dir: t.TempDir(), Log: hclog.NewNullLogger()}, Spec{Text: "x"})
	note := func(key string) { proctree.New(w.watch(t.Context(), key, kv.Stamp{}), os.Getpid()) }
	note("first")
	var writers sync.WaitGroup
	for _, key := range []string{"short", strings.Repeat("long", 50)} {
		writers.Go(func() {
			for range 100 {
				note(key)
				data, err := os.ReadFile(w.scriptPath())
				if err == nil && !json.Valid(data) {
					t.Errorf("the file has %q", data)
					return
				}
			}
		})
	}
	writers.Wait()
	if data, err := os.ReadFile(w.scriptPath()); err != nil || !json.Valid(data) {
		t.Errorf("at the end: got %q, %v", data, err)
	}
}
