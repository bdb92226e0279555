package entries

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvfile"
	"github.com/gossip/gossip/agent/internal/view"
)

// The disk of a single host has the only copy, so a write waits longer for it.
func TestWaitForSlowDisk(t *testing.T) {
	t.Parallel()
	self := &view.Member{Name: "a", Status: view.StatusAlive, DelegateMax: view.GossipVersion}
	other := &view.Member{Name: "b", Status: view.StatusAlive, DelegateMax: view.GossipVersion}
	for name, tt := range map[string]struct {
		members []*view.Member
		takes   time.Duration
		saved   bool
	}{
		"a single host":       {[]*view.Member{self}, 4 * time.Second, true},
		"a disk that hangs":   {[]*view.Member{self}, 6 * time.Second, false},
		"with another member": {[]*view.Member{self, other}, 4 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := kv.New(kv.Config{Writer: "a", Limit: 1 << 20})
			file, err := kvfile.Open(kvfile.Config{Path: filepath.Join(t.TempDir(), "kv.db"), Store: store, Log: hclog.NewNullLogger()})
			if err != nil {
				t.Fatal(err)
			}
			members := view.NewStore("a")
			members.Publish(tt.members)
			if _, err := store.Write(time.Now(), kv.Write{Key: "k"}); err != nil {
				t.Fatal(err)
			}

			// The file saves nothing until it runs.
			ctx, stop := context.WithCancel(t.Context())
			var saving sync.WaitGroup
			defer saving.Wait()
			defer stop()
			saving.Go(func() {
				time.Sleep(tt.takes)
				file.Run(ctx)
			})

			s := &Store{file: file}
			s.cfg.View = members
			if err := s.awaitDisk(t.Context()); (err == nil) != tt.saved {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
