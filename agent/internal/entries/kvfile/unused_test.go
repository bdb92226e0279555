package kvfile

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestCheckpointsOfRemovedHandlersExpire(t *testing.T) {
	t.Parallel()
	path, now := filepath.Join(t.TempDir(), "kv.db"), time.Now()
	o := open(t, path)
	for _, handler := range []string{"kept", "removed"} {
		if err := o.SetCheckpoint(handler, "k", kv.Stamp{Version: 1}); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		name        string
		calls       int
		interval    time.Duration
		handlers    []string
		checkpoints int // of "removed"
	}{
		{"many reloads", 100, time.Minute, []string{"kept"}, 1},
		{"a jump of the clock", 1, 300 * 24 * time.Hour, []string{"kept"}, 1},
		{"20 days", 40, 12 * time.Hour, []string{"kept"}, 1},
		{"its return", 1, time.Minute, []string{"kept", "removed"}, 1},
		{"29 days", 58, 12 * time.Hour, []string{"kept"}, 1},
		{"2 more days", 4, 12 * time.Hour, []string{"kept"}, 0},
	} {
		for range tt.calls {
			now = now.Add(tt.interval)
			if err := o.Retain(now, tt.handlers); err != nil {
				t.Fatal(err)
			}
		}
		o.stop()
		o = open(t, path)
		kept, _ := o.LoadCheckpoints("kept")
		if removed, err := o.LoadCheckpoints("removed"); err != nil || len(kept) != 1 || len(removed) != tt.checkpoints {
			t.Fatalf("after %s: got %v and %v, %v", tt.name, kept, removed, err)
		}
	}
}

func TestRetainInAFileWithoutCheckpoints(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.put(t, 1)
	o.Save()
	if err := o.Retain(time.Now(), []string{"h"}); err != nil {
		t.Error(err)
	}
}
