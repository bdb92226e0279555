package entries

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

func TestTooSmallStoreIsNotReady(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		f.Boot("", 0, 0)
		f.StartNth(1, func(cfg *agent.Config) { cfg.KVLimit = 1 })
		for _, value := range []string{strings.Repeat("x", kv.MaxValue), ""} {
			for _, key := range []string{"a", "b", "c", "d", "e"} {
				f.Write(inmemory.Name(0), key, value)
			}
			time.Sleep(10 * time.Second)
			if err := f.Nth(1).Ready(); (err == nil) != (value == "") {
				t.Errorf("with values of %d bytes: got %v", len(value), err)
			}
		}
	})
}

func TestIsolatedAgentDeniesNoKey(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		f.Boot("", 0, 0, 1, 2)
		f.Write(inmemory.Name(0), "old", "1")
		time.Sleep(5 * time.Second)
		f.Net.Drop(func(from, to netip.AddrPort) bool { return (from == inmemory.Addr(2)) != (to == inmemory.Addr(2)) })
		f.Write(inmemory.Name(0), "new", "1")
		time.Sleep(time.Minute)
		for req, fails := range map[api.KVListRequest]bool{
			{Key: "old"}: false, {Key: "new"}: true, {Prefix: true}: false, {Key: "n", Prefix: true}: true,
			{Prefix: true, Export: true}: true, {Prefix: true, Export: true, Stale: true}: false,
		} {
			if _, err := f.Nth(2).Session().KVList(t.Context(), req); (err != nil) != fails {
				t.Errorf("%+v: got %v", req, err)
			}
		}
		if _, err := f.Nth(2).Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "new", If: new(uint64)}}}); err == nil {
			t.Error("created a key that exists")
		}
	})
}

// The only member with all entries is down. The half that another one has is never taken for all.
func TestHalfAStoreIsNotReady(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		start := func(i, limit int) {
			f.Start(inmemory.Name(i), inmemory.Addr(i), func(cfg *agent.Config) {
				cfg.DataDir, cfg.KVLimit, cfg.RetryJoin = f.Dir, limit, []string{inmemory.Addr(0).String(), inmemory.Addr(1).String()}
			})
			time.Sleep(2 * time.Minute)
		}
		start(0, 8)
		start(1, 1)
		for _, key := range strings.Fields("a b c d e f") {
			f.Write(inmemory.Name(0), key, strings.Repeat("x", kv.MaxValue))
		}
		time.Sleep(20 * time.Second)
		f.Down(0)
		start(2, 8)
		f.Down(1, 2)
		start(1, 1)
		start(2, 8)
		for i := 1; i <= 2; i++ {
			_, err := f.Nth(i).Session().KVList(t.Context(), api.KVListRequest{Prefix: true, Export: true})
			if ready := f.Nth(i).Ready(); err == nil || ready == nil || !strings.HasSuffix(ready.Error(), "waits for: space") {
				t.Errorf("host %d: the export gets %v, and /readyz %v", i, err, ready)
			}
		}
		start(0, 8)
		if err := f.Nth(2).Ready(); err != nil || f.Nth(2).StoreCount("entries") != 6 {
			t.Errorf("beside a complete store: %v, with %d entries", err, f.Nth(2).StoreCount("entries"))
		}
	})
}

// A boot script writes on a host that was down during a freeze.
func TestWriteRightAfterARestartMeetsTheFreeze(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		p := clustertest.Place{Name: "prod"}.With(0)
		f.Run(p, 0, 1)
		f.Put(0, "a=1")
		f.Down(1)
		_, err := f.Nth(0).Session().KVFreeze(t.Context(), api.KVFreezeRequest{Frozen: true})
		f.Must(err)
		write := api.KVWriteRequest{Writes: []api.KVWrite{{Key: "a", Value: []byte("2")}}}
		f.Up(p, 1)
		if _, err := f.Nth(1).Session().KVWrite(t.Context(), write); err == nil || !strings.Contains(err.Error(), "frozen") {
			t.Errorf("beside the seed: got %v", err)
		}
		_, err = f.Nth(1).Session().KVFreeze(t.Context(), api.KVFreezeRequest{})
		f.Must(err)
		f.Down(0, 1)
		f.Up(p, 1)
		if resp, err := f.Nth(1).Session().KVWrite(t.Context(), write); err != nil || len(resp.Warnings) != 1 {
			t.Errorf("alone: got %+v, %v", resp, err)
		}
	})
}
