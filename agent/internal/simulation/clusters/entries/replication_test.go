package entries

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// TestEntries: an entry reaches all agents, also those that were down, and its handler runs once for each version.
func TestEntries(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("the handler is a shell script")
	}
	dir := t.TempDir()
	addrs := map[int]string{}
	start := func(i int, join ...string) *node.Agent {
		a := nodetest.Start(t, fmt.Sprint("kv-", i), func(cfg *agent.Config) {
			if addrs[i] != "" {
				cfg.Bind = addrs[i] // as after a restart
			}
			cfg.DataDir = filepath.Join(dir, fmt.Sprint(i))
			cfg.StartJoin = join
			cfg.EventHandlers = []string{fmt.Sprintf(
				`entry:app/=echo "$GOSSIP_SELF_NAME $GOSSIP_EVENT $GOSSIP_ENTRY_KEY $GOSSIP_ENTRY_DELETED $(cat)" >> %s/log%d`, dir, i)}
		})
		addrs[i] = a.GossipAddr()
		return a
	}
	log := func(i int) string {
		text, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint("log", i)))
		return strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", "; ")
	}
	wantLog := func(i int, want string) {
		t.Helper()
		agenttest.Poll(t, "log of a handler", func() bool { return log(i) == want }, func() string {
			return fmt.Sprintf("got\n%s\nwant\n%s", log(i), want)
		})
	}
	a := start(0)
	b := start(1, a.GossipAddr())
	c := start(2, a.GossipAddr())
	nodetest.WaitMembers(t, a, 3, "alive")

	clustertest.WriteEntry(t, a, "app/config", "1")
	large := strings.Repeat("x", 300_000)
	clustertest.WriteEntry(t, b, "large", large)
	for _, other := range []*node.Agent{a, b, c} {
		clustertest.WaitEntries(t, other, "app/config=1 large="+large[:20])
	}
	wantLog(2, "kv-2 entry app/config false 1")

	resp, err := c.Session().KVStatus(t.Context(), api.KVStatusRequest{Key: "app/config", Wait: time.Minute, Handled: true})
	if err != nil || !resp.OK || len(resp.Members) != 3 || len(resp.Members[1].Handlers) != 1 || resp.Members[1].Handlers[0].State != "done" {
		t.Errorf("status of the key: got %+v, %v", resp, err)
	}

	nodetest.Stop(t, c)
	clustertest.WriteEntry(t, a, "app/config", "2")
	clustertest.WriteEntry(t, a, "app/config", "3")
	clustertest.WriteEntry(t, b, "other", "x")
	clustertest.WaitEntries(t, b, "app/config=3 large="+large[:20]+" other=x")
	c = start(2, a.GossipAddr())
	clustertest.WaitEntries(t, c, "app/config=3 large="+large[:20]+" other=x")
	wantLog(2, "kv-2 entry app/config false 1; kv-2 entry app/config false 3")
	if resp, err := c.Session().KVStatus(t.Context(), api.KVStatusRequest{Wait: time.Minute}); err != nil || !resp.OK {
		t.Errorf("verify: got %+v, %v", resp, err)
	}
	if _, err := a.Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Prefix: true, Delete: true}}}); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitEntries(t, c, "")
	wantLog(2, "kv-2 entry app/config false 1; kv-2 entry app/config false 3; kv-2 entry app/config true")
}

// TestEntryWatch: a client sees every change, and starts over when it has missed too many, or asks another agent.
func TestEntryWatch(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "kv-watch", func(cfg *agent.Config) { cfg.KVWriteRate = 1_000_000 })
	next := func(req api.KVWatchRequest) api.KVWatchResponse {
		t.Helper()
		resp, err := a.Session().KVWatch(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	resp := next(api.KVWatchRequest{})
	if !resp.Resync {
		t.Errorf("first request: got %+v, want resync", resp)
	}
	continued := func(r api.KVWatchResponse) api.KVWatchRequest {
		return api.KVWatchRequest{Prefix: "app/", Agent: r.Agent, Position: r.Position, Wait: time.Minute}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	time.AfterFunc(10*time.Millisecond, func() {
		_, _ = a.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "other"}, {Key: "app/x", Value: []byte("1")}}})
	})
	if resp = next(continued(resp)); len(resp.Changes) != 1 || resp.Changes[0].Key != "app/x" {
		t.Errorf("after a change: got %+v", resp)
	}
	for i := range 5000 {
		clustertest.WriteEntry(t, a, "other", fmt.Sprint(i))
	}
	if resp = next(continued(resp)); !resp.Resync {
		t.Errorf("after 5000 changes: got %+v, want resync", resp)
	}
	resp.Agent++
	if resp = next(continued(resp)); !resp.Resync {
		t.Errorf("of another agent: got %+v, want resync", resp)
	}
}

// TestWriteRate: clients that write in a loop become slow, and are counted. Other clients wait for a moment only. An import is
// possible.
func TestWriteRate(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "kv-rate", func(cfg *agent.Config) { cfg.KVWriteRate = 20 })
	ctx, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	for range 4 {
		loops.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				_, _ = a.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "loop", Value: fmt.Append(nil, i)}}})
			}
		})
	}
	agenttest.Poll(t, "delayed writes", func() bool { return a.Stats()["kv"]["writes_delayed"] != "0" }, func() string { return fmt.Sprint(a.Stats()["kv"]) })
	for i := range 5 {
		clustertest.WriteEntry(t, a, fmt.Sprint("other/", i), "x")
	}
	for range 40 { // more clients than can be served within a second
		loops.Go(func() {
			for ctx.Err() == nil {
				_, _ = a.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "loop"}}})
			}
		})
	}
	agenttest.Poll(t, "rejected writes", func() bool { return a.Stats()["kv"]["writes_rejected"] != "0" }, func() string { return fmt.Sprint(a.Stats()["kv"]) })
	cancel()
	loops.Wait()
	importEntries(t, a, "import/", 1000, 10)
}

// importEntries writes many entries of size bytes in one request.
func importEntries(t *testing.T, a *node.Agent, prefix string, n, size int) {
	t.Helper()
	var writes []api.KVWrite
	for i := range n {
		writes = append(writes, api.KVWrite{Key: fmt.Sprint(prefix, i), Value: make([]byte, size)})
	}
	agenttest.Poll(t, "import", func() bool {
		_, err := a.Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: writes})
		if err != nil && !errors.Is(err, api.ErrWriteRate) {
			t.Fatal(err)
		}
		return err == nil
	}, func() string { return "" })
}

// waitSame waits until all agents have the same entries, and this number of them.
func waitSame(t *testing.T, n int, agents ...*node.Agent) {
	t.Helper()
	for _, a := range agents {
		agenttest.Poll(t, "equal entries", func() bool {
			kv := a.Stats()["kv"]
			return kv["entries"] == fmt.Sprint(n) && kv["digest"] == agents[0].Stats()["kv"]["digest"]
		}, func() string {
			return fmt.Sprintf("got %v, want %d entries as in %v", a.Stats()["kv"], n, agents[0].Stats()["kv"])
		})
	}
}

// TestManyDeletions: 10,000 keys are written and deleted at once.
func TestManyDeletions(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "kv-many", 3, nil)
	importEntries(t, agents[0], "many/", 10_000, 10)
	waitSame(t, 10_000, agents...)
	if _, err := agents[1].Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "many/", Delete: true, Prefix: true}}}); err != nil {
		t.Fatal(err)
	}
	waitSame(t, 0, agents...)
}

// TestVerifyDuringWrites: a comparison succeeds only if each member has all earlier writes, also on an
// agent that still catches up.
func TestVerifyDuringWrites(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "kv-verify", 3, func(_ int, cfg *agent.Config) { cfg.KVWriteRate = 1_000_000 })
	ctx, cancel := context.WithCancel(t.Context())
	var written atomic.Int64
	var verifying sync.WaitGroup
	defer verifying.Wait()
	defer cancel()
	verifying.Go(func() {
		for ctx.Err() == nil {
			earlier := int(written.Load())
			resp, _ := agents[2].Session().KVStatus(ctx, api.KVStatusRequest{Wait: time.Minute})
			if resp.OK && !allHave(resp.Members, earlier) {
				t.Errorf("OK, but a member lacks some of %d entries: %+v", earlier, resp.Members)
				return
			}
		}
	})
	for i := range 20 {
		importEntries(t, agents[0], fmt.Sprint(i, "/"), 500, 10)
		written.Add(500)
	}
	waitSame(t, 10_000, agents...)
}

// TestVerifyAfterDistantWrite: near members match this agent before the write of a distant one arrives.
// That match must not count.
func TestVerifyAfterDistantWrite(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const distant = 2
		c := clustertest.New(t)
		defer c.End()
		c.Form(3, nil)
		c.Net.DelayAt(inmemory.Addr(distant), 50*time.Millisecond)
		for written := 1; written <= 10; written++ {
			c.Write(inmemory.Name(distant), fmt.Sprint("key/", written), "value")
			resp, err := c.Nth(0).Session().KVStatus(t.Context(), api.KVStatusRequest{Wait: time.Minute})
			c.Must(err)
			if !resp.OK || !allHave(resp.Members, written) {
				t.Fatalf("OK is %v, want %d entries on each member: %+v", resp.OK, written, resp.Members)
			}
		}
	})
}

// allHave reports whether each member has answered with at least a number of entries.
func allHave(members []api.KVMember, entries int) bool {
	return !slices.ContainsFunc(members, func(m api.KVMember) bool { return m.Entries < entries })
}

// TestFullStore: a write that does not fit is rejected with the free space. Deleting makes room, and the other agents stay equal.
func TestFullStore(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "kv-full", 3, func(_ int, cfg *agent.Config) { cfg.KVLimit = 1 })
	importEntries(t, agents[0], "full/", 9, 100_000)
	waitSame(t, 9, agents...)
	large := api.KVWriteRequest{Writes: []api.KVWrite{{Key: "full/9", Value: make([]byte, 200_000)}}}
	for _, a := range agents {
		_, err := a.Session().KVWrite(t.Context(), large)
		full, ok := errors.AsType[*kv.FullError](err)
		if !ok || full.Need < 200_000 || full.Free < 100_000 || full.Free > 200_000 || !strings.Contains(err.Error(), fmt.Sprint(full.Free)) {
			t.Errorf("a write into a full store: got %v", err)
		}
	}
	if _, err := agents[1].Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "full/0", Delete: true}}}); err != nil {
		t.Fatal(err)
	}
	waitSame(t, 8, agents...)
	if _, err := agents[2].Session().KVWrite(t.Context(), large); err != nil {
		t.Fatal(err)
	}
	waitSame(t, 9, agents...)
}

// TestManyLargeValues: an agent that returns gets many values that are too large for a packet.
func TestManyLargeValues(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "kv-large-0", nil)
	importEntries(t, a, "large/", 600, 10_000)
	b := nodetest.Start(t, "kv-large-1", func(cfg *agent.Config) { cfg.StartJoin = []string{a.GossipAddr()} })
	start := time.Now()
	waitSame(t, 600, a, b)
	if took := time.Since(start); took > 20*time.Second {
		t.Errorf("600 values took %v", took)
	}
}

// TestRestartDuringWrites: entries can arrive before the start is complete. Without -race, the test
// rarely finds a fault.
func TestRestartDuringWrites(t *testing.T) {
	t.Parallel()
	// The writes saturate a busy machine, and the profile "local" gives a join only a second.
	const profile = "lan"
	agents := nodetest.Cluster(t, "restart", 2, func(_ int, cfg *agent.Config) {
		cfg.Profile, cfg.KVWriteRate = profile, 100000
	})
	writer, a := agents[0], agents[1]
	addr := a.GossipAddr()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = writer.Session().KVWrite(ctx, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "k", Value: fmt.Append(nil, i)}}})
		}
	})
	for range 5 {
		nodetest.Stop(t, a)
		a = nodetest.Start(t, "restart-2", func(cfg *agent.Config) {
			cfg.Profile = profile
			cfg.Bind, cfg.StartJoin = addr, []string{writer.GossipAddr()}
		})
	}
	cancel()
	wg.Wait()
	var got, want string
	agenttest.Poll(t, "the last write", func() bool {
		got, want = clustertest.ListEntries(t, a), clustertest.ListEntries(t, writer)
		return got == want && strings.HasPrefix(want, "k=")
	}, func() string { return fmt.Sprintf("got %q, want %q", got, want) })
}
