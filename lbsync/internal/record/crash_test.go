package record_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// All records survive a kill. A power failure also ends the load balancer, so only the orders of
// operators must survive that.
func TestCrash(t *testing.T) {
	t.Parallel()
	names := []string{record.Overrides, "view"}
	open := func(t *testing.T, dir string) *record.Store {
		s, err := record.Open(filepath.Join(dir, "state"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	crash.Test(t, func(dir string, confirm func()) {
		s := open(t, dir)
		for n := range 2 {
			for _, name := range names {
				if err := s.Save(name, make([]struct{}, n+1)); err != nil {
					t.Fatal(err)
				}
			}
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		s := open(t, im.Dir)
		for _, name := range names {
			var list []struct{}
			if _, err := s.Load(name, &list); err != nil || len(list) < im.Confirmed && (name == record.Overrides || !im.PowerFailure) {
				t.Errorf("%s: got %v, %v", name, list, err)
			}
		}
		if files, _ := os.ReadDir(filepath.Join(im.Dir, "state")); len(s.Damaged()) > 0 || files[0].Name()[0] == '.' {
			t.Errorf("the folder has %v", files)
		}
	})
}
