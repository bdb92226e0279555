package apply_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// slowMemory is a driver whose disk needs a minute for its memory.
type slowMemory struct {
	driver
	recalls int
}

func (s *slowMemory) Recall() error {
	s.recalls++
	time.Sleep(time.Minute)
	return nil
}

func TestFirstPassRecallsAndReportsASlowDisk(t *testing.T) {
	t.Parallel()
	dest, store := folder(t)
	synctest.Test(t, func(t *testing.T) {
		d := &slowMemory{driver: driver{dest: dest, text: "one"}}
		updater := apply.New(config.Target{Kind: "haproxy", Name: "edge", Files: []config.File{{Dest: dest}}}, d, store)
		var reported time.Duration
		updater.OnSlowDisk(func(waited time.Duration, _ apply.RuntimeUpdate) { reported = waited })

		for range 2 {
			if _, err := updater.Apply(t.Context(), adapter.Pools{}, permission); err != nil {
				t.Fatal(err)
			}
		}
		if d.recalls != 1 || reported < 59*time.Second {
			t.Errorf("%d recalls; a wait of %v was reported", d.recalls, reported)
		}
	})
}
