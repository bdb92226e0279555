//go:build long

package main

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// TestExportImport: any store up to its limit, exported and imported into a new cluster, is equal.
func TestExportImport(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("copies 12 full stores")
	}
	const limit = 3 // MiB
	sizes := []func(*rand.Rand) int{
		anySize,
		func(r *rand.Rand) int { return r.IntN(3) },
		func(*rand.Rand) int { return 20_000 },
		func(r *rand.Rand) int { return kv.MaxValue - r.IntN(2)*r.IntN(200_000) },
	}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			settings := func(_ int, cfg *agent.Config) { cfg.KVLimit, cfg.KVWriteRate = limit, 20 }
			old, fresh := agenttest.Cluster(t, "old", 1, settings)[0], agenttest.Cluster(t, "new", 2, settings)
			room := limit << 20
			if seed >= 8 {
				room = rand.New(rand.NewPCG(seed, 0)).IntN(room) //nolint:gosec // repeatable
			}
			cl := dialKV(t, old.RPCAddr())
			want := randomEntries(t, cl, seed, room, sizes[seed%4])
			fillStore(t, cl, want)
			r := runProgram(t, "sh", "-c", `gossip kv export -rpc-addr "$0" | gossip kv import -rpc-addr "$1" && gossip kv verify -wait 1m -rpc-addr "$1"`,
				old.RPCAddr(), fresh[0].RPCAddr())
			if r.code != 0 {
				t.Fatalf("%+v", r)
			}
			for _, a := range fresh {
				wantStore(t, dialKV(t, a.RPCAddr()), want)
			}
		})
	}
}
