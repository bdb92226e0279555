package agent

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// The original has forgotten the tombstone of a protection, so only the age of the backup shows that it was removed.
func TestOldBackupBringsNoForgottenDeletionBack(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		start := func(i int) {
			f.Start(nthName(i), nthAddr(i), func(cfg *Config) {
				f.invitedConfig(inv, i)(cfg)
				cfg.KVTombstoneTTL = time.Hour
			})
			time.Sleep(10 * time.Second)
		}
		protect := func(remove bool) {
			_, err := f.nth(0).session().KVProtect(t.Context(), api.KVProtectRequest{Key: "a", Remove: remove})
			f.must(err)
		}
		f.markFounder(inv, 0)
		start(0)
		start(2)
		f.put(0, "a=1")
		protect(false)
		time.Sleep(time.Second)
		saved := api.KVRestoreRequest{Complete: time.Now(), Entries: []api.Entry{{Key: "a", Value: []byte("1")}, {Key: "_protect/a"}}}
		time.Sleep(time.Minute)
		protect(true)
		time.Sleep(65 * time.Minute)
		if e := f.nth(0).kv.Get("_protect/a"); e != nil {
			t.Fatalf("the original still has %+v", e)
		}

		f.part(1)
		start(1)
		f.found(1, api.ClusterFoundRequest{Restoring: true}, true)
		_, err := f.nth(1).session().KVRestore(t.Context(), saved)
		f.must(err)
		f.found(1, api.ClusterFoundRequest{}, true)
		f.want("_protect/a= a=1", 1)
		f.part()
		time.Sleep(2 * time.Minute)
		f.want("a=1", 0, 1, 2)
	})
}
