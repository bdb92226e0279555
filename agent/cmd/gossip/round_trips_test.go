package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/slowlink"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/entries/importer"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// slowRoundTrip is that of an operator in another region.
const slowRoundTrip = 50 * time.Millisecond

// marksFile returns an export with n protected keys that have no value.
func marksFile(t *testing.T, prefix string, n int) string {
	t.Helper()
	var marks []string
	for i := range n {
		marks = append(marks, fmt.Sprintf(`{"key": "_protect/%s%d", "value": ""}`, prefix, i))
	}
	path := filepath.Join(t.TempDir(), "marks.json")
	if err := os.WriteFile(path, []byte("["+strings.Join(marks, ",")+"]"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// These two commands send a request for each protected key. TestCommandsScale has all commands.
func TestCommandsDoNotWaitForEachKey(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a slow link")
	}
	t.Parallel()
	const keys = 100
	link := slowlink.Start(t, agenttest.Start(t, "near", nil).RPCAddr())

	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"kv", "import", marksFile(t, "app/", keys)}, "Imported 100 entries"},
		{[]string{"status", "-format", "json"}, "near"},
	} {
		var out string
		cost := link.Measure(slowRoundTrip, func() {
			_, out = runInProcess(t, nil, append(tt.args, "-rpc-addr", link.Addr)...)
		})
		if !strings.Contains(out, tt.want) || cost.Requests < keys || cost.RoundTrips > keys/2 {
			t.Errorf("%s: %v:\n%s", tt.args, cost, out)
		}
	}
}

// After more deletions than the agent's log of changes holds, the command asks for each missing key.
func TestWatchDoesNotWaitForEachDeletion(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a slow link")
	}
	t.Parallel()
	const keys = 5000
	a := agenttest.Start(t, "near", func(cfg *agent.Config) {
		cfg.LogLevel = "warn"
		cfg.KVWriteRate = 10 * keys
	})
	link := slowlink.Start(t, a.RPCAddr())
	cl := agenttest.Dial(t, a)
	write := func(writes ...api.KVWrite) {
		t.Helper()
		if _, err := importer.WriteWhenAllowed(t.Context(), cl, api.KVWriteRequest{Writes: writes}); err != nil {
			t.Fatal(err)
		}
	}
	writes := make([]api.KVWrite, keys)
	for i := range writes {
		writes[i].Key = fmt.Sprint("old/", i)
	}
	for batch := range slices.Chunk(writes, 1000) {
		write(batch...)
	}

	var out harness.Buffer
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer watching.Wait()
	defer cancel()
	c := &cli.Env{Tasks: tasks, Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	watching.Go(func() { c.Run(ctx, []string{"kv", "watch", "-format", "json", "-rpc-addr", link.Addr}) })
	agenttest.Poll(t, "the watch has begun", func() bool {
		write(api.KVWrite{Key: "probe", Value: []byte(time.Now().String())})
		return strings.Contains(out.String(), `"probe"`)
	}, out.String)

	printed := func() int { return strings.Count(out.String(), `"old/`) }
	cost := link.Measure(slowRoundTrip, func() {
		write(api.KVWrite{Key: "old/", Prefix: true, Delete: true})
		agenttest.Poll(t, "all deletions", func() bool { return printed() == keys }, func() string { return fmt.Sprint(printed()) })
	})
	t.Log(cost)
	if cost.RoundTrips > keys/10 {
		t.Errorf("got %v", cost)
	}
}
