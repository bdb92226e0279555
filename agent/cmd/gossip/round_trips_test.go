package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/slowlink"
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
