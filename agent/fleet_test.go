package agent

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// fleet has hosts that keep their data. Production has the hosts 0 to 2, staging 3 to 5.
type fleet struct {
	*bubble
	dir string
}

func withFleet(t *testing.T, test func(*testing.T, fleet)) {
	simulate(t, func(t *testing.T) {
		f := fleet{newBubble(t), t.TempDir()}
		defer f.End()
		test(t, f)
	})
}

// boot starts hosts with a cluster name. They join the seed.
func (f fleet) boot(cluster string, seed int, hosts ...int) {
	for _, i := range hosts {
		f.Start(nthName(i), nthAddr(i), func(cfg *Config) {
			cfg.Cluster, cfg.DataDir, cfg.RetryInterval = cluster, f.dir, time.Second
			if i != seed {
				cfg.RetryJoin = []string{nthAddr(seed).String()}
			}
		})
	}
	time.Sleep(5 * time.Second)
}

func (f fleet) want(entries string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		if got := f.entries(nthName(i)); got != entries || f.nth(i).backend.Ready() != nil {
			f.T.Errorf("host %d has %q, want %q; ready: %v", i, got, entries, f.nth(i).backend.Ready())
		}
	}
}

func TestTooSmallStoreIsNotReady(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0)
		f.StartNth(1, func(cfg *Config) { cfg.KVLimit = 1 })
		for _, value := range []string{strings.Repeat("x", kv.MaxValue), ""} {
			for _, key := range []string{"a", "b", "c", "d", "e"} {
				f.write(nthName(0), key, value)
			}
			time.Sleep(10 * time.Second)
			if err := f.nth(1).backend.Ready(); (err == nil) != (value == "") {
				t.Errorf("with values of %d bytes: got %v", len(value), err)
			}
		}
	})
}

func TestIsolatedAgentDeniesNoKey(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0, 1, 2)
		f.write(nthName(0), "old", "1")
		time.Sleep(5 * time.Second)
		f.Net.Drop(func(from, to netip.AddrPort) bool { return (from == nthAddr(2)) != (to == nthAddr(2)) })
		f.write(nthName(0), "new", "1")
		time.Sleep(time.Minute)
		for req, fails := range map[api.KVListRequest]bool{
			{Key: "old"}: false, {Key: "new"}: true, {Prefix: true}: false, {Key: "n", Prefix: true}: true,
			{Prefix: true, Export: true}: true, {Prefix: true, Export: true, Stale: true}: false,
		} {
			if _, err := f.nth(2).KVList(t.Context(), req); (err != nil) != fails {
				t.Errorf("%+v: got %v", req, err)
			}
		}
		if _, err := f.nth(2).KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "new", If: new(uint64)}}}); err == nil {
			t.Error("created a key that exists")
		}
	})
}

// The only member with all entries is down. The half that another one has is never taken for all.
func TestHalfAStoreIsNotReady(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		start := func(i, limit int) {
			f.Start(nthName(i), nthAddr(i), func(cfg *Config) {
				cfg.DataDir, cfg.KVLimit, cfg.RetryJoin = f.dir, limit, []string{nthAddr(0).String(), nthAddr(1).String()}
			})
			time.Sleep(2 * time.Minute)
		}
		start(0, 8)
		start(1, 1)
		for _, key := range strings.Fields("a b c d e f") {
			f.write(nthName(0), key, strings.Repeat("x", kv.MaxValue))
		}
		time.Sleep(20 * time.Second)
		f.down(0)
		start(2, 8)
		f.down(1, 2)
		start(1, 1)
		start(2, 8)
		for i := 1; i <= 2; i++ {
			_, err := f.nth(i).KVList(t.Context(), api.KVListRequest{Prefix: true, Export: true})
			if ready := f.nth(i).backend.Ready(); err == nil || ready == nil || !strings.HasSuffix(ready.Error(), "waits for: space") {
				t.Errorf("host %d: the export gets %v, and /readyz %v", i, err, ready)
			}
		}
		start(0, 8)
		if err := f.nth(2).backend.Ready(); err != nil || f.nth(2).kv.Stats().Entries != 6 {
			t.Errorf("beside a complete store: %v, with %d entries", err, f.nth(2).kv.Stats().Entries)
		}
	})
}

// A boot script writes on a host that was down during a freeze.
func TestWriteRightAfterARestartMeetsTheFreeze(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		p := place{name: "prod"}.with(0)
		f.run(p, 0, 1)
		f.put(0, "a=1")
		f.down(1)
		_, err := f.nth(0).KVFreeze(t.Context(), api.KVFreezeRequest{Frozen: true})
		f.must(err)
		write := api.KVWriteRequest{Writes: []api.KVWrite{{Key: "a", Value: []byte("2")}}}
		f.up(p, 1)
		if _, err := f.nth(1).KVWrite(t.Context(), write); err == nil || !strings.Contains(err.Error(), "frozen") {
			t.Errorf("beside the seed: got %v", err)
		}
		_, err = f.nth(1).KVFreeze(t.Context(), api.KVFreezeRequest{})
		f.must(err)
		f.down(0, 1)
		f.up(p, 1)
		if resp, err := f.nth(1).KVWrite(t.Context(), write); err != nil || len(resp.Warnings) != 1 {
			t.Errorf("alone: got %+v, %v", resp, err)
		}
	})
}
