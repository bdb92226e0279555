package rollouts

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
)

// newKey gives some hosts a further key.
func (f *fleet) newKey(hosts ...int) bundle.DeployKey {
	key, err := bundle.NewKey("web")
	f.must(err)
	for _, i := range hosts {
		f.change(i, func(s *server) { s.root.keys = append(s.root.keys, key.Host()) })
	}
	time.Sleep(time.Second)
	return key
}

// files is a new checkout with files of the form NAME=CONTENT.
func (f *fleet) files(key bundle.DeployKey, list ...string) func(*client.DeployRequest) {
	dir := f.t.TempDir()
	for _, file := range list {
		name, content, _ := strings.Cut(file, "=")
		f.must(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return func(r *client.DeployRequest) { r.FilesDir, r.Key = dir, []byte(key.Text()) }
}

func TestFilesArePartOfTheRelease(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		key := f.newKey(0, 1)
		first := f.job(0, "v1", f.files(key, "a=1", "b=1", "c=1"))
		f.awaitDeploy(1, hasUpdated)
		if r := f.job(1, "v1", f.files(key, "a=1", "b=1", "c=1")).succeeds(); r.Rollout.ID != first.succeeds().Rollout.ID || r.Release != "v1" {
			t.Errorf("a second job has not followed the first: %+v", r)
		}
		f.job(1, "v1", f.files(key, "a=1", "b=1", "c=1")).succeeds()
		f.ordered("deploy", "deploy")

		next := f.files(key, "a=1", "b=2", "d=1")
		r := f.job(0, "v1", next, func(r *client.DeployRequest) { r.DryRun = true }).succeeds()
		if got := fmt.Sprint(r.Changes); got != "[{b changed} {c removed} {d added}]" {
			t.Errorf("the dry run has %s", got)
		}
		f.job(0, "v1", next).succeeds()
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStopped })
		f.job(0, "v1").succeeds()
		f.ordered("deploy", "deploy,repair")

		r = f.job(0, "", undoing).succeeds()
		hasWarning(t, r, "the undo also brings back the files of v1 ("+r.Files[:4]+"), with their passwords")
		if s := f.deploys(1); r.Files != first.result.Files || s.Files != r.Files || s.Hosts[0].Files != r.Files {
			t.Errorf("after the undo to %s: %+v", first.result.Files, s)
		}
		f.job(0, "", restarting).succeeds()
		f.ordered("undo,restart", "undo,restart")

		if r = f.job(1, "500-exits", next).fails("web keeps v1 ("); r.Log == nil || r.Log.Text != "log of "+r.Rollout.ID {
			t.Errorf("the log is %+v", r.Log)
		}
		f.endsWith("v1")
	})
}

func TestUndoLooksPastARestartWithFiles(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		key := f.newKey(0, 1)
		first := f.job(0, "v2", f.files(key, "a=1")).succeeds()
		f.job(0, "v3", f.files(key, "a=2")).succeeds()
		f.job(0, "", restarting).succeeds()
		if r := f.job(0, "", undoing).succeeds(); r.Release != "v2" || r.Files != first.Files {
			t.Errorf("the undo has brought %+v", r)
		}
		f.job(0, "", restarting).succeeds()
		f.job(0, "", undoing).fails("is already undone")
	})
}

func TestDeployRequiresTheKeys(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.job(0, "v2", f.files(f.newKey(0), "a=1")).fails("is missing on web1")
		f.job(0, "v2", f.files(f.newKey(0, 1), "a=1")).succeeds()
		f.job(0, "v3").fails("only signed releases are accepted on web0")
		f.change(1, func(s *server) { s.root.keys = nil })
		next := f.files(f.newKey(0, 1), "a=1")
		f.job(0, "v2", next).fails("a failure could not be rolled back")
		overrode(f.t, f.job(0, "v2", next, forcing).succeeds().Overridden, "rollback-key")
		f.job(0, "", undoing).fails("is missing on web1")
		f.ordered("deploy,deploy", "deploy,deploy")
	})
}

func TestDeployReplacesAChangedValue(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		key := f.newKey(0, 1)
		f.job(0, "v2", f.files(key, "a=1")).succeeds()
		f.key = api.DeployKey("web")
		_, err := f.client(0).KVProtect(t.Context(), api.KVProtectRequest{Key: f.key, Remove: true})
		f.must(err)
		f.put(0, f.get(0, true)+"x")
		time.Sleep(3 * time.Second)
		if err := f.deploys(1).Complete(); err == nil {
			t.Error("a changed value counts as deployed")
		}
		f.job(1, "v2", f.files(key, "a=1")).succeeds()
		_, _, err = bundle.Open([]byte(f.get(0, true)), "web", key.Host())
		f.must(err)
	})
}

func TestPreviousFilesOutlastOtherRollouts(t *testing.T) {
	withInstallers(t, 1, func(t *testing.T, f *fleet) {
		key, random := f.newKey(0), make([]byte, 60<<10)
		_, _ = rand.Read(random)
		large := f.files(key, "a="+string(random))
		f.job(0, "v2", large).succeeds()
		id := f.job(0, "v3", large).succeeds().Rollout.ID
		f.job(0, "", restarting).succeeds()
		for range 3 {
			f.job(0, "500-exits", large).fails("crashing")
		}
		for i := range 22 {
			f.key = fmt.Sprint("other/", i)
			f.start(0, string(slices.Repeat(random, 4)), func(o *api.RolloutOptions) { o.Force = true })
			f.result(0, api.RolloutPromoted, "")
		}
		if r := f.job(0, "", undoing, func(r *client.DeployRequest) { r.UndoID = id }).succeeds(); r.Release != "v2" {
			t.Errorf("the undo has brought %s", r.Release)
		}
	})
}

func collectNotes(notes *[]string) func(*client.DeployRequest) {
	return func(r *client.DeployRequest) {
		r.Note = func(text string) { *notes = append(*notes, text) }
		r.Compared = func(changes []client.FileChange) { r.Note(fmt.Sprint(changes)) }
	}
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
