package main

import (
	"bytes"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// It measures what the process allocates, so it is not parallel.
func TestImportOfTooManyKeysIsRefusedEarly(t *testing.T) {
	a := agenttest.Start(t, "small", func(cfg *agent.Config) { cfg.KVLimit = 1 })
	var file bytes.Buffer
	file.WriteString("[")
	for i := range 500_000 {
		fmt.Fprintf(&file, `{"key": "app/%06d", "value": "eA=="},`, i)
	}
	file.WriteString(`{"key": "last", "value": ""}]`)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	code, out := runInProcess(t, file.Bytes(), "kv", "import", "-rpc-addr", a.RPCAddr())
	runtime.ReadMemStats(&after)

	if code != 1 || !strings.HasPrefix(out, "Nothing was imported") || !strings.Contains(out, "raise kv_limit") {
		t.Errorf("got %d, %s", code, out)
	}
	if factor := (after.TotalAlloc - before.TotalAlloc) / uint64(file.Len()); factor > 10 {
		t.Errorf("the command has allocated %d times the size of its input", factor)
	}
}

func TestImportShowsAMistakeWithoutAnAgent(t *testing.T) {
	t.Parallel()
	nobody := "unix://" + filepath.Join(t.TempDir(), "none")
	code, out := runInProcess(t, []byte(`[{"key": "a", "valeu": ""}]`), "kv", "import", "-check", "-rpc-addr", nobody)
	if code != 1 || !strings.Contains(out, `unknown field "valeu"`) {
		t.Errorf("got %d, %s", code, out)
	}
}
