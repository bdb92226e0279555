package snapshot

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Each run records one member. The second one compacts the file, and the third appends to the result.
func TestCrash(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, dir string) (*Writer, Previous) {
		w, prev, err := Open(Config{Path: filepath.Join(dir, "snapshot"), Clock: func() lamport.Time { return 1 }})
		if err != nil {
			t.Fatal(err)
		}
		return w, prev
	}
	crash.Test(t, func(dir string, confirm func()) {
		for run := range 3 {
			w, _ := start(t, dir)
			w.Record(&event.Member{Kind: event.TypeMemberJoin, Members: []*view.Member{
				{Name: fmt.Sprint(run), Addr: netip.MustParseAddr("192.0.2.1"), Port: 7946},
			}})
			w.Flush(time.Minute)
			if run == 1 {
				if err := w.journal.compact(); err != nil {
					t.Fatal(err)
				}
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		w, prev := start(t, im.Dir)
		if err := w.Close(); err != nil || len(prev.Alive) < im.Confirmed || prev.Unrecognized > 0 {
			t.Errorf("got %+v, %v", prev, err)
		}
	})
}
