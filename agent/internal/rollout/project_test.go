package rollout_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func collectNotes(notes *[]string) func(*client.DeployRequest) {
	return func(r *client.DeployRequest) {
		r.Note = func(text string) { *notes = append(*notes, text) }
		r.Compared = func(changes []client.FileChange) { r.Note(fmt.Sprint(changes)) }
	}
}

func TestRefusedReleaseDrainsNoHost(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.refusal = "the project lacks db" })
		f.change(1, func(s *server) { s.root.refusal = "the project lacks db" })
		f.change(0, func(*server) { f.maxDrained = 0 })
		f.job(0, "v2").fails("the project lacks db")
		f.ordered("", "")
		f.change(0, func(*server) {
			if f.maxDrained > 0 {
				t.Error("a host was drained")
			}
		})
		f.job(0, "v2", forcing).succeeds()
	})
}

func TestDeployNamesFilesAndContainers(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		var notes []string
		r := f.job(0, "v2", f.files(f.newKey(0, 1), "a=1"), collectNotes(&notes)).succeeds()
		first := r.Rollout.Members[slices.IndexFunc(r.Rollout.Members, func(m api.RolloutMember) bool { return m.Wave == 1 })]
		want := []string{"[{a added}]", "containers on " + first.Name + ": replace app, worker; keep db"}
		if !slices.Equal(notes[:min(2, len(notes))], want) {
			t.Errorf("got %q, want %q", notes, want)
		}
	})
}

func TestSameDeployRepairsOnlyRepairableDrift(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.warns = []api.Drift{{Text: "db is outdated", Remedy: "recreate it"}} })
		f.change(1, func(s *server) { s.root.warns = []api.Drift{{Text: "a file was edited"}} })
		var notes []string
		f.job(0, "v1", collectNotes(&notes)).succeeds()
		f.ordered("", "repair")
		if !slices.Contains(notes, "warning: on "+name(0)+", db is outdated; recreate it") {
			t.Errorf("got %q", notes)
		}
	})
}

func TestUndoBelongsToItsRelease(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		afterUndo := func(want bool) {
			t.Helper()
			f.change(2, func(s *server) {
				if s.root.last.AfterUndo != want {
					t.Errorf("the last order is %+v", s.root.last)
				}
			})
		}
		restart := func(r *client.DeployRequest) { r.Options.Restart = true }
		f.job(0, "v2").succeeds()
		f.job(0, "", undoing).succeeds()
		f.add(false, func(s *server) { s.root = new(installer) })
		time.Sleep(20 * time.Second) // virtual
		afterUndo(true)
		f.job(0, "", restart).succeeds()
		afterUndo(true)
		f.job(0, "v3").succeeds()
		f.job(0, "", restart).succeeds()
		afterUndo(false)
	})
}
