package kvfile

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Entries arrive in random order, so each save during a join would write the whole file again.
func TestSavesAfterLoading(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	synctest.Test(t, func(t *testing.T) {
		var loading atomic.Bool
		store := kv.New(kv.Config{Writer: "a", Limit: 8 << 20, TombstoneTTL: time.Hour})
		f, err := Open(Config{Path: path, Store: store, Loading: loading.Load, Log: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go f.Run(ctx)
		o := opened{File: f, store: store}
		expect := func(after time.Duration, want uint64) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.saved != want {
				t.Errorf("after %v, %d changes are saved, want %d", after, f.saved, want)
			}
		}
		loading.Store(true)
		o.put(t, 3)
		expect(time.Minute, 0)
		o.flush(t)
		expect(0, 3)
		o.put(t, 2)
		expect(time.Minute, 3)
		loading.Store(false)
		expect(batchDelay, 5)
	})
}
