package agent

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// Agents return that have forgotten the others. No instance of the others disappears.
func TestReturnAfterReconnectTimeout(t *testing.T) {
	for _, away := range []int{1, 3} {
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			short := func(cfg *Config) { cfg.ReconnectTimeout = time.Minute }
			withServices(t, 3+away, short, func(t *testing.T, b *bubble) {
				for i := range 3 {
					eachRevision(b.nth(i), func(snap *view.Snapshot) {
						for owner := range 3 {
							if webStatus(snap, owner) != "passing" {
								t.Errorf("%s lacks the instance of agent %d at revision %d", snap.Local, owner, snap.Rev)
							}
						}
					})
				}
				b.Net.Partition(func(a netip.AddrPort) int { return max(0, a.Addr().Compare(nthAddr(2).Addr())) })
				time.Sleep(12 * time.Minute)
				b.Net.Partition(func(netip.AddrPort) int { return 0 })
				b.Sees(3+away, everyone, 10*time.Minute)
				time.Sleep(time.Minute)
				for name, a := range b.Agents {
					for owner := range 3 + away {
						if webStatus(a.View().Load(), owner) != "passing" {
							t.Errorf("%s lacks the instance of agent %d", name, owner)
						}
					}
				}
			})
		})
	}
}

func TestServicesHaveTheirOwnBudget(t *testing.T) {
	withServices(t, 2, func(cfg *Config) { cfg.KVLimit = 1 }, func(t *testing.T, b *bubble) {
		tags := strings.Repeat(`"`+strings.Repeat("x", 250)+`",`, 99) + `"x"`
		for i := range 100 {
			if err := b.register(0, fmt.Sprintf(`{"name": "s%d", "tags": [%s]}`, i, tags)); err != nil {
				t.Fatal(err)
			}
		}
		b.failCheck(0)
		b.write(nthName(0), "key", "value")
		time.Sleep(5 * time.Second)
		snap := b.nth(1).View().Load()
		if m, _ := snap.Member(nthName(0)); len(m.Registered) != 101 || webStatus(snap, 0) != "critical" {
			t.Errorf("%d of 101 instances arrived, and web is %s", len(m.Registered), webStatus(snap, 0))
		}
		if got := b.nth(1).Stats()["kv"]["entries"]; got != "1" {
			t.Errorf("%s entries are counted, want 1", got)
		}
	})
}

func TestFailedMemberOutlivesRestarts(t *testing.T) {
	dir := t.TempDir()
	change := func(cfg *Config) { cfg.DataDir, cfg.ReconnectTimeout = dir, 4*time.Minute }
	withServices(t, 3, change, func(t *testing.T, b *bubble) {
		b.Stop(nthName(2))
		for i := range 2 {
			time.Sleep(time.Minute)
			b.Stop(nthName(i))
			b.StartNth(i, change)
		}
		for _, want := range []string{"failed", "unknown"} {
			time.Sleep(90 * time.Second)
			for name := range b.Agents {
				if m, ok := b.Agents[name].View().Load().Member(nthName(2)); ok && len(m.Tags) > 0 {
					t.Errorf("%s: the member has the tags %v", name, m.Tags)
				}
				got, stored := b.Status(name, nthName(2)), strings.Contains(b.entries(name), nthName(2))
				if got != want || stored != (want == "failed") {
					t.Errorf("%s: the member is %s, want %s; its instance is stored: %t", name, got, want, stored)
				}
			}
		}
	})
}

func TestReturningMemberReplacesItsOldResults(t *testing.T) {
	withServices(t, 8, nil, func(t *testing.T, b *bubble) {
		b.Stop(nthName(7))
		time.Sleep(time.Minute)
		a := b.Start(nthName(7), nthAddr(7), nil)
		if err := b.register(7, `{"name": "web", "check": {"ttl": "1h"}}`); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Join(t.Context(), []string{nthAddr(0).String()}, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
		stale := 0
		for i := range 7 {
			if webStatus(b.nth(i).View().Load(), 7) != "critical" {
				stale++
			}
		}
		if stale > 2 { // pushes go to random members, and can miss some
			t.Errorf("%d of 7 members still have the result of the last run", stale)
		}
	})
}
