package kvfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// The steps create the file, save a checkpoint, replace the file, and write to the new one.
func TestCrash(t *testing.T) {
	t.Parallel()
	const first, replaced, last = 1, 20, 21 // entries
	crash.Test(t, func(dir string, confirm func()) {
		o := open(t, filepath.Join(dir, "kv.db"))
		o.put(t, first)
		o.flush(t)
		confirm()
		if err := o.SetCheckpoint("h", "k", kv.Stamp{Version: 1}); err != nil {
			t.Fatal(err)
		}
		confirm()
		for _, n := range []int{replaced, last} {
			if n == replaced {
				o.Hold()
			}
			o.put(t, n)
			o.Release()
			o.flush(t)
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		o := open(t, filepath.Join(im.Dir, "kv.db"))
		n := o.store.Stats().Entries
		if n < []int{0, first, first, replaced, last}[im.Confirmed] || n > first && n < replaced {
			t.Errorf("the file has %d entries", n)
		}
		if checkpoints, err := o.LoadCheckpoints("h"); err != nil || im.Confirmed > 1 && len(checkpoints) != 1 {
			t.Errorf("checkpoints: got %v, %v", checkpoints, err)
		}
		o.put(t, 1)
		o.flush(t)
		if files, _ := os.ReadDir(im.Dir); len(files) != 1 {
			t.Errorf("the folder has %v; log:\n%s", files, o.log)
		}
	})
}
