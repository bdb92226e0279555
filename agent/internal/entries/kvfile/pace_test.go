package kvfile

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Instances that keep changing are saved seldom. Other entries, and the last changes, do not wait for that.
func TestSavesDuringStorm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := open(t, filepath.Join(t.TempDir(), "kv.db"))
		saved := func() uint64 {
			synctest.Wait()
			o.mu.Lock()
			defer o.mu.Unlock()
			return o.saved
		}
		write := func(key string) {
			if _, err := o.store.WriteReserved(time.Now(), kv.Write{Key: key, Value: []byte("v")}); err != nil {
				t.Fatal(err)
			}
		}
		storm := func(d time.Duration) (saves int) {
			for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
				before := saved()
				write(fmt.Sprint(kv.ServicePrefix, "b/", i%100))
				if time.Sleep(10 * time.Millisecond); saved() != before {
					saves++
				}
			}
			return saves
		}
		storm(time.Second)
		if saves := storm(2 * maxPauses * stormPause); saves != 2 {
			t.Errorf("got %d saves, want 2", saves)
		}
		for _, key := range []string{kv.TokenPrefix + "t", "of/a/user"} {
			write(key)
			position := o.store.Changes()
			if storm(stormPause + batchDelay); saved() < position {
				t.Errorf("%s waits for the instances", key)
			}
		}
		storm(stormPause)
		if time.Sleep(2 * stormPause); saved() != o.store.Changes() {
			t.Error("the last changes are not saved")
		}
	})
}
