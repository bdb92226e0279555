package agent

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

func (b *bubble) write(at, key, value string) {
	b.T.Helper()
	w := api.KVWrite{Key: key, Value: []byte(value), Delete: value == ""}
	if _, err := b.Agents[at].KVWrite(b.T.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}}); err != nil {
		b.T.Fatalf("write %s on %s: %v", key, at, err)
	}
}

// entries returns the entries of an agent as text.
func (b *bubble) entries(at string) string {
	var texts []string
	b.Agents[at].kv.Each("", "", func(e *kv.Entry) bool {
		if !e.Deleted && !strings.HasPrefix(e.Key, kv.ClusterKey("")) {
			texts = append(texts, fmt.Sprintf("%s=%s", e.Key, e.Value))
		}
		return true
	})
	return strings.Join(texts, " ")
}

// same waits until all agents have these entries, and equal digests.
func (b *bubble) same(want string, limit time.Duration) time.Duration {
	b.T.Helper()
	return harness.Within(b.T, limit, 100*time.Millisecond, func() error {
		bad := ""
		digests := map[kv.Digest]bool{}
		for name, a := range b.Agents {
			digests[a.kv.Digest()] = true
			if got := b.entries(name); got != want {
				bad = fmt.Sprintf("%s has\n%s\nwant\n%s", name, got, want)
			}
		}
		if bad != "" || len(digests) != 1 {
			return fmt.Errorf("%d different digests; %s", len(digests), bad)
		}
		return nil
	})
}

// newBubble returns a network without agents, in 2026. Virtual time begins in 2000, before the first version.
func newBubble(t *testing.T) *bubble {
	time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
	return bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond, Jitter: time.Millisecond}))
}

// TestPartitionedEntries: both halves of a cluster are written for a minute. When they are connected again, the newest value of each
// key wins on all agents, and nothing else is lost.
func TestPartitionedEntries(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBubble(t)
		defer b.End()
		const n = 10
		addr := func(i int) netip.AddrPort {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7946) //nolint:gosec // small
		}
		for i := range n {
			b.Start(fmt.Sprint("n", i), addr(i), func(cfg *Config) {
				if i > 0 {
					cfg.StartJoin = []string{addr(0).String()}
				}
			})
		}
		b.Sees(n, everyone, 5*time.Minute)
		b.write("n0", "deleted", "before")
		b.write("n0", "kept", "before")
		b.same("deleted=before kept=before", time.Minute)

		b.Net.Partition(func(a netip.AddrPort) int { return int(a.Addr().As4()[3]-1) / (n / 2) })
		var both, left, right []string
		for i := range 60 {
			older, newer := "n1", "n8"
			if i%2 == 0 {
				older, newer = newer, older
			}
			key := fmt.Sprintf("both/%02d", i)
			b.write(older, key, older)
			time.Sleep(500 * time.Millisecond)
			b.write(newer, key, newer)
			b.write("n2", fmt.Sprintf("left/%02d", i), "x")
			b.write("n7", fmt.Sprintf("right/%02d", i), "x")
			time.Sleep(500 * time.Millisecond)
			both = append(both, key+"="+newer)
			left = append(left, fmt.Sprintf("left/%02d=x", i))
			right = append(right, fmt.Sprintf("right/%02d=x", i))
		}
		b.write("n3", "deleted", "left")
		b.write("n3", "kept", "")
		time.Sleep(time.Second)
		b.write("n6", "deleted", "")
		b.write("n6", "kept", "right")

		b.Net.Partition(func(netip.AddrPort) int { return 0 })
		b.Sees(n, everyone, 10*time.Minute)
		took := b.same(strings.Join(both, " ")+" kept=right "+strings.Join(left, " ")+" "+strings.Join(right, " "), 30*time.Second)
		t.Logf("equal %v after the members have found each other", took)
	})
}

// TestServicesOfReapedMember: no other member can change the services of a member. When it is forgotten, they are deleted on all agents
// alike. When it returns, so do they.
func TestServicesOfReapedMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBubble(t)
		defer b.End()
		dir := t.TempDir()
		start := func(i int) {
			b.Start(fmt.Sprint("n", i), netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:7946", i+1)), func(cfg *Config) {
				cfg.ReconnectTimeout = 2 * time.Minute
				cfg.DataDir = dir
				if i > 0 {
					cfg.StartJoin = []string{"10.0.0.1:7946"}
				}
			})
		}
		services := func(want string) {
			t.Helper()
			for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
				got, digests := "", map[kv.Digest]bool{}
				for name, a := range b.Agents {
					digests[a.kv.Digest()] = true
					if m, ok := a.View().Load().Member("n2"); ok {
						for _, i := range m.Registered {
							got += fmt.Sprintf("%s: %s %s; ", name, i.ID, i.Status)
						}
					}
				}
				if strings.Count(got, want) == len(b.Agents) && len(digests) == 1 {
					return
				}
				if time.Since(began) > 10*time.Minute {
					t.Fatalf("got %q, want %q on each of %d agents with equal entries, of which there are %d", got, want, len(b.Agents), len(digests))
				}
			}
		}
		for i := range 3 {
			start(i)
		}
		b.Sees(3, everyone, time.Minute)
		if _, err := b.Agents["n2"].ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(`{"name": "web"}`)}); err != nil {
			t.Fatal(err)
		}
		services("web passing")

		// Another member cannot take the service over.
		key := "_service/n2/web"
		forged := *b.Agents["n0"].kv.Get(key)
		forged.Version, forged.Writer = forged.Version+1000, "n1"
		e, err := kv.Decode(forged.Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		b.Agents["n0"].kv.Receive(e.Append(nil))
		time.Sleep(10 * time.Second)
		for name, a := range b.Agents {
			if got := a.kv.Get(key); got.Writer != "n2" || got.Version <= forged.Version {
				t.Errorf("%s has an entry of %s, want one of n2 that is newer than the forged one", name, got.Writer)
			}
		}
		services("web passing")

		b.Stop("n2")
		b.same("", 10*time.Minute)
		start(2)
		services("web passing")
	})
}

// TestLongAbsence: an agent that was away for longer than kv_tombstone_ttl brings back no deleted entry, and keeps what the
// others still have.
func TestLongAbsence(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := newBubble(t)
		defer b.End()
		dir := t.TempDir()
		start := func(i int) {
			addr := func(i int) netip.AddrPort { return netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:7946", i+1)) }
			b.Start(fmt.Sprint("n", i), addr(i), func(cfg *Config) {
				cfg.KVTombstoneTTL = time.Hour
				cfg.DataDir = dir
				if i > 0 {
					cfg.StartJoin = []string{addr(0).String()}
				}
			})
		}
		for i := range 3 {
			start(i)
		}
		b.Sees(3, everyone, time.Minute)
		b.write("n0", "deleted", "1")
		b.write("n0", "kept", "1")
		b.same("deleted=1 kept=1", time.Minute)
		b.Stop("n2")
		b.write("n0", "deleted", "")
		b.write("n1", "new", "1")
		time.Sleep(3 * time.Hour)
		if got := b.Agents["n0"].kv.Stats().Tombstones; got != 1 {
			t.Errorf("%d deletions are remembered, want 1, because there is room", got)
		}
		start(2)
		b.same("kept=1 new=1", time.Minute)

		// An agent whose file is damaged at its end starts, and gets what is missing.
		b.Stop("n1")
		if err := os.Truncate(filepath.Join(dir, "n1", "kv.db"), 9000); err != nil {
			t.Fatal(err)
		}
		start(1)
		b.same("kept=1 new=1", time.Minute)
	})
}
