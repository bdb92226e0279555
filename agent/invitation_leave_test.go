package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/view"
)

func (f fleet) leaveInTurn(hosts ...int) {
	for _, i := range hosts {
		f.must(f.nth(i).session().Leave(f.T.Context()))
		f.down(i)
	}
}

// lists checks that hosts are ready with a number of live members, and have no failed one.
func (f fleet) lists(alive int, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		snap := f.nth(i).View().Load()
		if ready := f.nth(i).backend.Ready(); snap.Count(view.StatusAlive) != alive || snap.Count(view.StatusFailed) > 0 || ready != nil {
			f.T.Errorf("host %d lists %d live and %d failed members; ready: %v", i, snap.Count(view.StatusAlive), snap.Count(view.StatusFailed), ready)
		}
	}
}

func TestHostsThatLeaveOutliveTheirSeed(t *testing.T) {
	for _, order := range [][]int{{1, 2, 3}, {3, 2, 1}, {2, 3, 1}} {
		withFleet(t, func(_ *testing.T, f fleet) {
			inv := f.invitation("prod", 0)
			f.markFounder(inv, 0)
			f.invite(inv, 0, 1, 2, 3)
			f.put(1, "a=1")
			f.leaveInTurn(0, 1)
			f.invite(inv, 1)
			f.lists(3, 1, 2, 3)

			f.leaveInTurn(1, 2, 3)
			for _, i := range order { // the first one returns alone, and leaves again
				if f.invite(inv, i); i == order[0] {
					f.leaveInTurn(i)
					f.invite(inv, i)
				}
			}
			f.lists(3, 1, 2, 3)
			f.want("a=1", 1, 2, 3)
		})
	}
}

func TestHostThatHasLeftRunsNoEventOfItsAbsence(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0, 1, 2)
		f.leaveInTurn(0, 1)
		send := func(name string) {
			err := f.nth(2).session().UserEvent(name, nil, false)
			f.must(err)
			time.Sleep(10 * time.Second)
		}
		send("missed")
		cursor := f.Start(nthName(1), nthAddr(1), f.invitedConfig(inv, 1)).events.Subscribe()
		time.Sleep(10 * time.Second)
		send("new")
		var names []string
		for e, _ := cursor.TryNext(); e != nil; e, _ = cursor.TryNext() {
			if user, ok := e.(*event.User); ok {
				names = append(names, user.Name)
			}
		}
		if fmt.Sprint(names) != "[new]" {
			t.Errorf("it runs %v", names)
		}
	})
}

func TestMoveForgetsTheSavedMembers(t *testing.T) {
	for _, entries := range []string{"", "a=1"} {
		withFleet(t, func(_ *testing.T, f fleet) {
			prod, stage := f.invitation("prod", 0), f.invitation("stage", 2)
			f.markFounder(prod, 0)
			f.invite(prod, 0, 1, 2)
			f.put(0, strings.Fields(entries)...)
			f.leaveInTurn(2)
			keyring := filepath.Join(f.dataDir(2), "keyring")
			f.must(os.WriteFile(keyring, keyfile.Encode(stage.Key), 0o600))
			f.must(os.WriteFile(filepath.Join(f.dataDir(2), nodedir.MoveFile), []byte(stage.Store), 0o600))
			f.markFounder(stage, 2)
			for range 2 {
				f.invite(stage, 2)
				f.lists(1, 2)
				f.down(2)
			}
		})
	}
}

func TestRemediesOfAnInvitedHostNameNoSettings(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		inv := f.invitation("prod", 0)
		f.markFounder(inv, 0)
		f.invite(inv, 0)
		f.invite(f.invitation("prod", 0), 1)
		f.invite(f.invitation("stage", 0), 2)
		f.invite(f.invitation("prod", 9), 3)
		for i := range 4 {
			report, err := f.nth(i).session().Doctor(t.Context(), api.DoctorRequest{})
			f.must(err)
			text := fmt.Sprint(report.Local)
			for _, setting := range []string{"-encrypt", "-cluster", "-retry-join", "retry_join", "keyring"} {
				if strings.Contains(text, setting) || i > 0 && !strings.Contains(text, "gossip invite") {
					t.Fatalf("host %d: %s", i, text)
				}
			}
		}
	})
}
