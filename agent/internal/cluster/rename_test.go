package cluster

import (
	"os"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// withFolders gives each agent a folder, and returns them by node name.
func withFolders(t *testing.T) (map[string]string, func(*config.Config)) {
	dirs := map[string]string{}
	return dirs, func(cfg *config.Config) {
		cfg.DataDir = t.TempDir()
		dirs[cfg.NodeName] = cfg.DataDir
	}
}

// startRenamed starts the agent new-NAME with a folder of the agent NAME, and a seed.
func (b *bubble) startRenamed(former, dir string, addr, seed int) *member {
	cfg := config.Default()
	cfg.NodeName, cfg.DataDir = "new-"+former, dir
	cfg.RetryJoin, cfg.RetryInterval = []string{nthAddr(seed).String()}, time.Second
	m := startSimulated(b.T, b.Net, nthAddr(addr), cfg, former)
	b.Agents[cfg.NodeName] = m
	return m
}

// wantOnlyLive checks that each agent lists n live members and no other, and trusts its list.
func (b *bubble) wantOnlyLive(n int) {
	b.T.Helper()
	for name, a := range b.Agents {
		snap := a.view.Load()
		if snap.Count(view.StatusAlive) != n || snap.Count(view.StatusFailed) > 0 || snap.Confidence.Distrust() != "" {
			b.T.Errorf("%s lists %d live and %d failed members, want %d and none; distrust: %q",
				name, snap.Count(view.StatusAlive), snap.Count(view.StatusFailed), n, snap.Confidence.Distrust())
		}
	}
}

func TestRenamedAlone(t *testing.T) {
	dirs, folders := withFolders(t)
	withCluster(t, 1, folders, func(t *testing.T, b *bubble) {
		b.Stop(nthName(0))
		for range 2 {
			m := b.startRenamed(nthName(0), dirs[nthName(0)], 0, 0)
			time.Sleep(5 * time.Second)
			b.wantOnlyLive(1)
			if !m.renamed.Load() {
				t.Error("the former name is still pending")
			}
			b.Stop(m.cfg.NodeName)
		}
	})
}

func TestOneRenamed(t *testing.T) {
	for name, addr := range map[string]int{"same address": 2, "new address": 9} {
		t.Run(name, func(t *testing.T) {
			dirs, folders := withFolders(t)
			withCluster(t, 3, folders, func(_ *testing.T, b *bubble) {
				b.Stop(nthName(2))
				b.startRenamed(nthName(2), dirs[nthName(2)], addr, 0)
				time.Sleep(30 * time.Second)
				b.wantOnlyLive(3)
			})
		})
	}
}

func TestAllRenamed(t *testing.T) {
	dirs, folders := withFolders(t)
	withCluster(t, 3, folders, func(t *testing.T, b *bubble) {
		for i := range 3 {
			b.Stop(nthName(i))
		}
		for i := range 3 {
			b.startRenamed(nthName(i), dirs[nthName(i)], 10+i, 10)
		}
		time.Sleep(30 * time.Second)
		b.wantOnlyLive(3)
		time.Sleep(2 * ready.RejoinLimit)
		b.wantOnlyLive(3)
		for name, a := range b.Agents {
			a.replan(func(p *contact.Plan) {
				alone := contact.Facts{Members: &view.Snapshot{}, Seed: func(string) contact.SeedState { return contact.SeedPresent }}
				if due, next := p.Due(time.Now(), alone); len(due) > 0 || !next.IsZero() {
					t.Errorf("%s still searches members", name)
				}
			})
		}
	})
}

func TestCloneLeavesTheOriginal(t *testing.T) {
	dirs, folders := withFolders(t)
	withCluster(t, 3, folders, func(t *testing.T, b *bubble) {
		image := t.TempDir()
		if err := os.CopyFS(image, os.DirFS(dirs[nthName(2)])); err != nil {
			t.Fatal(err)
		}
		clone := b.startRenamed(nthName(2), image, 9, 0)
		for range 3000 {
			if time.Sleep(10 * time.Millisecond); b.Status(nthName(0), nthName(2)) != "alive" {
				t.Fatalf("the original is %s", b.Status(nthName(0), nthName(2)))
			}
		}
		b.wantOnlyLive(4)
		if !clone.renamed.Load() {
			t.Error("the clone would remove the original at a later start")
		}
	})
}
