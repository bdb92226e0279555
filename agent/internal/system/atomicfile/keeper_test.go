package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestKeeperRepeatsTheLatestSave(t *testing.T) {
	for name, finish := range map[string]func(*Keeper){
		"in time":     func(*Keeper) { time.Sleep(2 * retryInterval) },
		"at the stop": (*Keeper).Close,
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "missing")
			k := &Keeper{Path: filepath.Join(dir, "file"), Log: hclog.NewNullLogger()}
			for _, data := range []string{"old", "new", "new"} {
				if err := k.Save([]byte(data)); !errors.Is(err, ErrNotSaved) {
					t.Errorf("saving %s: got %v", data, err)
				}
				time.Sleep(3 * retryInterval)
			}
			synctest.Wait()
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			finish(k)
			if data, err := os.ReadFile(k.Path); string(data) != "new" {
				t.Errorf("%s: got %q, %v", name, data, err)
			}
			k.Close()
			if err := k.Save(nil); !errors.Is(err, ErrNotSaved) {
				t.Errorf("after Close: got %v", err)
			}
		})
	}
}
