//go:build unix

package node_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkImportAndJoin imports entries into one agent, and lets a second one join. Each phase ends
// when its agent has saved all entries.
func BenchmarkImportAndJoin(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			writes := make([]api.KVWrite, n)
			for i := range writes { // in the order of their keys, as 'kv import' sends them
				writes[i] = api.KVWrite{Key: fmt.Sprintf("app/%06d/setting", i), Value: make([]byte, 100)}
			}
			var imported, joined time.Duration
			for b.Loop() {
				network, cfg := simnet.New(simnet.Options{}), agent.DefaultConfig()
				cfg.NodeName, cfg.LogLevel, cfg.DataDir, cfg.KVWriteRate = "first", "ERR", b.TempDir(), 1_000_000
				first := clustertest.StartAgent(b, network, inmemory.Addr(0), cfg, host.Host{})
				began := processorTime(b)
				for rest := writes; len(rest) > 0; rest = rest[1000:] {
					if _, err := first.Session().KVWrite(b.Context(), api.KVWriteRequest{Writes: rest[:1000]}); err != nil {
						b.Fatal(err)
					}
				}
				imported, began = imported+processorTime(b)-began, processorTime(b)

				cfg.NodeName, cfg.StartJoin = "second", []string{inmemory.Addr(0).String()}
				second := clustertest.StartAgent(b, network, inmemory.Addr(1), cfg, host.Host{})
				for snap, changed := second.View().Watch(); !snap.Confidence.Synced; snap, changed = second.View().Watch() {
					<-changed
				}
				if err := second.Stop(b.Context()); err != nil || second.Parts().KV.Stats().Entries != n {
					b.Fatalf("%d entries, %v", second.Parts().KV.Stats().Entries, err)
				}
				joined += processorTime(b) - began
				if err := first.Stop(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(imported.Seconds()*1000/float64(b.N), "import-cpu-ms")
			b.ReportMetric(joined.Seconds()*1000/float64(b.N), "join-cpu-ms")
		})
	}
}
