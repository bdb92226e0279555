package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/entries/export"
	"github.com/gossip/gossip/agent/internal/entries/importer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

func dialKV(t *testing.T, rpc string) *client.Client {
	t.Helper()
	cl, err := client.Dial(t.Context(), client.Config{Addr: rpc, Timeout: harness.Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// randomEntries returns entries that take exactly room bytes of the store, if the sizes allow that.
func randomEntries(t *testing.T, cl *client.Client, seed uint64, room int, size func(*rand.Rand) int) []api.Entry {
	t.Helper()
	resp, err := cl.KVRoom(t.Context(), api.KVRoomRequest{Sizes: []api.KVSize{{Key: "k"}}})
	if err != nil {
		t.Fatal(err)
	}
	overhead := resp.Growth[0] - 1
	source := rand.NewChaCha8([32]byte{byte(seed)})
	r := rand.New(source) //nolint:gosec // repeatable
	parts := []string{"a", "/", " ", "_", `"`, `\`, "é", "😀", "\uFFFD", "\u2028", "<", strings.Repeat("k", 120)}
	var entries []api.Entry
	for {
		e := api.Entry{Key: fmt.Sprint(len(entries), ":"), Flags: r.Uint64() >> r.IntN(65)}
		for range r.IntN(5) {
			e.Key += parts[r.IntN(len(parts))]
		}
		if room -= overhead + len(e.Key); room < 0 {
			return entries
		}
		e.Value = make([]byte, min(size(r), room))
		_, _ = source.Read(e.Value)
		room -= len(e.Value)
		entries = append(entries, e)
	}
}

func anySize(r *rand.Rand) int {
	if r.IntN(4) == 0 {
		return []int{0, 1, kv.MaxValue}[r.IntN(3)]
	}
	return r.IntN(kv.MaxValue >> r.IntN(19))
}

func fillStore(t *testing.T, cl *client.Client, entries []api.Entry) {
	t.Helper()
	for batch := range importer.Batches(entries) {
		var req api.KVWriteRequest
		for _, e := range batch {
			req.Writes = append(req.Writes, api.KVWrite{Key: e.Key, Value: e.Value, Flags: e.Flags})
		}
		if _, err := importer.WriteWhenAllowed(t.Context(), cl, req); err != nil {
			t.Fatal(err)
		}
	}
}

func wantStore(t *testing.T, cl *client.Client, want []api.Entry) {
	t.Helper()
	got, err := cl.KVList(t.Context(), "", true)
	want = slices.SortedFunc(slices.Values(want), func(a, b api.Entry) int { return strings.Compare(a.Key, b.Key) })
	if err != nil || !slices.EqualFunc(got, want, func(a, b api.Entry) bool {
		return a.Key == b.Key && a.Flags == b.Flags && bytes.Equal(a.Value, b.Value)
	}) {
		t.Fatalf("the store has %d entries (%v), which differ from the %d expected", len(got), err, len(want))
	}
}

func exportFile(tb testing.TB, entries []api.Entry) string {
	tb.Helper()
	var out bytes.Buffer
	path := filepath.Join(tb.TempDir(), "entries.json")
	if err := export.Write(&out, slices.Values(entries)); err != nil {
		tb.Fatal(err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

// TestImportNeedsRoom: an import writes everything if the result fits, and otherwise nothing.
func TestImportNeedsRoom(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "room", func(cfg *agent.Config) { cfg.KVLimit = 2 })
	cl := dialKV(t, a.RPCAddr())
	large := make([]byte, 500_000)
	before := []api.Entry{{Key: "x", Value: large}, {Key: "y", Value: large}, {Key: "z", Value: large}}
	fillStore(t, cl, before)
	added := []api.Entry{{Key: "a", Value: large}, {Key: "b", Value: large}, {Key: "c", Value: large}}
	r := runProgram(t, "gossip", "kv", "import", "-rpc-addr", a.RPCAddr(), exportFile(t, added))
	if r.code != 1 || !regexp.MustCompile(`^Nothing was imported: .* raise kv_limit on all agents by at least 1\n`).MatchString(r.stderr) {
		t.Errorf("without room: %+v", r)
	}
	wantStore(t, cl, before)
	added = append(added, api.Entry{Key: "x"}, api.Entry{Key: "y"}, api.Entry{Key: "z"})
	r = runProgram(t, "gossip", "kv", "import", "-rpc-addr", a.RPCAddr(), exportFile(t, added))
	if r.code != 0 || !strings.HasPrefix(r.stderr, "Wrote 4 of 6 entries\n") {
		t.Errorf("with entries that free the room: %+v", r)
	}
	wantStore(t, cl, added)
}

// BenchmarkImport reports the processor time of the command and a single agent with a disk.
func BenchmarkImport(b *testing.B) {
	processor := func() float64 {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e6
	}
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			entries := make([]api.Entry, n)
			for i := range entries {
				entries[i] = api.Entry{Key: fmt.Sprintf("app/%06d", i), Value: []byte("a small value")}
			}
			file, used := exportFile(b, entries), 0.0
			for b.Loop() {
				a := agenttest.Start(b, "import", func(cfg *agent.Config) { cfg.DataDir = b.TempDir() })
				var out bytes.Buffer
				start := processor()
				c := &cli.Env{Tasks: tasks, Stdout: &out, Stderr: &out, Getenv: os.Getenv}
				if code := c.Run(b.Context(), []string{"kv", "import", "-rpc-addr", a.RPCAddr(), file}); code != 0 {
					b.Fatal(out.String())
				}
				used += processor() - start
				agenttest.Stop(b, a)
			}
			b.ReportMetric(used/float64(b.N), "cpu-ms/op")
		})
	}
}
