package joining

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/view"
)

// lists checks that hosts are ready with a number of live members, and have no failed one.
func lists(f clustertest.Fleet, alive int, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		snap := f.Nth(i).View().Load()
		if ready := f.Nth(i).Ready(); snap.Count(view.StatusAlive) != alive || snap.Count(view.StatusFailed) > 0 || ready != nil {
			f.T.Errorf("host %d lists %d live and %d failed members; ready: %v", i, snap.Count(view.StatusAlive), snap.Count(view.StatusFailed), ready)
		}
	}
}

func TestHostsThatLeaveOutliveTheirSeed(t *testing.T) {
	for _, order := range [][]int{{1, 2, 3}, {3, 2, 1}, {2, 3, 1}} {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			inv := f.Invitation("prod", 0)
			f.MarkFounder(inv, 0)
			f.Invite(inv, 0, 1, 2, 3)
			f.Put(1, "a=1")
			f.Leave(0, 1)
			f.Invite(inv, 1)
			lists(f, 3, 1, 2, 3)

			f.Leave(1, 2, 3)
			for _, i := range order { // the first one returns alone, and leaves again
				if f.Invite(inv, i); i == order[0] {
					f.Leave(i)
					f.Invite(inv, i)
				}
			}
			lists(f, 3, 1, 2, 3)
			f.Want("a=1", 1, 2, 3)
		})
	}
}

func TestMoveForgetsTheSavedMembers(t *testing.T) {
	for _, entries := range []string{"", "a=1"} {
		clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
			prod, stage := f.Invitation("prod", 0), f.Invitation("stage", 2)
			f.MarkFounder(prod, 0)
			f.Invite(prod, 0, 1, 2)
			f.Put(0, strings.Fields(entries)...)
			f.Leave(2)
			keyring := filepath.Join(f.DataDir(2), "keyring")
			f.Must(os.WriteFile(keyring, keyfile.Encode(stage.Key), 0o600))
			f.Must(os.WriteFile(filepath.Join(f.DataDir(2), nodedir.MoveFile), []byte(stage.Store), 0o600))
			f.MarkFounder(stage, 2)
			for range 2 {
				f.Invite(stage, 2)
				lists(f, 1, 2)
				f.Down(2)
			}
		})
	}
}

func TestRemediesOfAnInvitedHostNameNoSettings(t *testing.T) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		inv := f.Invitation("prod", 0)
		f.MarkFounder(inv, 0)
		f.Invite(inv, 0)
		f.Invite(f.Invitation("prod", 0), 1)
		f.Invite(f.Invitation("stage", 0), 2)
		f.Invite(f.Invitation("prod", 9), 3)
		for i := range 4 {
			report, err := f.Nth(i).Session().Doctor(t.Context(), api.DoctorRequest{})
			f.Must(err)
			text := fmt.Sprint(report.Local)
			for _, setting := range []string{"-encrypt", "-cluster", "-retry-join", "retry_join", "keyring"} {
				if strings.Contains(text, setting) || i > 0 && !strings.Contains(text, "gossip invite") {
					t.Fatalf("host %d: %s", i, text)
				}
			}
		}
	})
}
