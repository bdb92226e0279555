package apply_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// driver is a simulated load balancer that records all calls.
type driver struct {
	generic.Adapter
	dest     string
	text     string // what Render returns
	render   error
	check    error
	whole    error
	reload   error
	silent   bool     // there is nothing to reload
	atWhole  func()   // called by CheckInstalled if set
	log      []string // with what the file held at the time
	loadedAs string
}

func (d *driver) note(what string) {
	data, err := os.ReadFile(d.dest)
	if err != nil {
		data = []byte("-")
	}
	d.log = append(d.log, what+":"+string(data))
}

func (d *driver) Traits() adapter.Traits { return adapter.Traits{Reloads: !d.silent} }

func (d *driver) Render(adapter.Pools) (adapter.Rendered, error) {
	return adapter.Rendered{Files: [][]byte{[]byte(d.text)}}, d.render
}

func (d *driver) Check(_ context.Context, paths []string, _ adapter.Cause) error {
	data, err := os.ReadFile(paths[0])
	if err != nil || string(data) != d.text {
		return errors.Join(fmt.Errorf("the candidate is %q", data), err)
	}
	d.note("check")
	return d.check
}

func (d *driver) CheckInstalled(context.Context, adapter.Cause) error {
	d.note("whole")
	if d.atWhole != nil {
		d.atWhole()
	}
	return d.whole
}

func (d *driver) Reload(context.Context, adapter.Cause) error {
	d.note("reload")
	if d.reload == nil {
		d.loadedAs = d.text
	}
	return d.reload
}

type fixture struct {
	*apply.Updater
	res    apply.Result // of the last pass
	err    error
	driver *driver
	store  *record.Store
	dest   string
}

// permission allows every reload.
func permission(context.Context, apply.Need) (func(error), error) { return func(error) {}, nil }

// folder returns the path of a missing file, and a state directory.
func folder(t *testing.T) (dest string, store *record.Store) {
	t.Helper()
	dir := t.TempDir()
	store, err := record.Open(filepath.Join(dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() }) // the folder goes anyway
	return filepath.Join(dir, "f"), store
}

func newFixture(t *testing.T, change func(*config.Target)) *fixture {
	t.Helper()
	dest, store := folder(t)
	cfg := config.Target{Kind: "haproxy", Name: "edge", Files: []config.File{{Dest: dest}}}
	if change != nil {
		change(&cfg)
	}
	d := &driver{dest: cfg.Files[0].Dest, text: "one"}
	return &fixture{Updater: apply.New(cfg, d, store), driver: d, store: store, dest: cfg.Files[0].Dest}
}

// apply runs an update, and checks the calls of the driver and the content of the file.
func (f *fixture) apply(t *testing.T, log, file string, stage apply.Stage) {
	t.Helper()
	f.driver.log = nil
	f.res, f.err = f.Apply(context.Background(), adapter.Pools{}, permission)
	err := f.err
	if got := strings.Join(f.driver.log, " "); got != log {
		t.Errorf("driver saw %q, want %q", got, log)
	}
	data, readErr := os.ReadFile(f.dest)
	if readErr != nil {
		data = []byte("-")
	}
	if string(data) != file {
		t.Errorf("file holds %q, want %q", data, file)
	}
	got := apply.Stage("")
	if failure, ok := errors.AsType[*apply.Error](err); ok {
		got = failure.Stage
	}
	if got != stage || (err != nil) != (stage != "") {
		t.Errorf("error %v, want one of stage %q", err, stage)
	}
	entries, dirErr := os.ReadDir(filepath.Dir(f.dest))
	if dirErr != nil || len(entries) > 2 {
		t.Errorf("something was left behind: %v, %v", entries, dirErr)
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.apply(t, "check:- whole:one reload:one", "one", "")
	if !f.res.Wrote || !f.res.Reloaded {
		t.Errorf("got %+v", f.res)
	}
	f.apply(t, "", "one", "") // nothing to do
	if f.res.Wrote || f.res.Reloaded {
		t.Errorf("got %+v", f.res)
	}
	f.driver.text = "two"
	f.apply(t, "check:one whole:two reload:two", "two", "")
}

func TestFailuresKeepWhatWorked(t *testing.T) {
	t.Parallel()
	boom := errors.New("boom")
	for name, tt := range map[string]struct {
		fail  func(*driver)
		log   string
		stage apply.Stage
	}{
		"render": {func(d *driver) { d.render = boom }, "", apply.StageRender},
		"check":  {func(d *driver) { d.check = boom }, "check:one", apply.StageCheck},
		"whole":  {func(d *driver) { d.whole = boom }, "check:one whole:two whole:one", apply.StageCheck},
		"reload": {func(d *driver) { d.reload = boom }, "check:one whole:two reload:two", apply.StageReload},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, nil)
			f.apply(t, "check:- whole:one reload:one", "one", "")
			f.driver.text = "two"
			tt.fail(f.driver)
			for range 2 { // and again: it is never forgotten
				f.apply(t, tt.log, "one", tt.stage)
				if !errors.Is(f.err, boom) {
					t.Errorf("the cause is lost: %v", f.err)
				}
			}
			*f.driver = driver{dest: f.dest, text: "two"}
			f.apply(t, "check:one whole:two reload:two", "two", "")
			if f.driver.loadedAs != "two" {
				t.Error("not loaded")
			}
		})
	}
}

// TestFirstFileRefused: if the first generated file is rejected, it is removed, because there is no
// old file to restore.
func TestFirstFileRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.driver.whole = errors.New("boom")
	f.apply(t, "check:- whole:one", "-", apply.StageCheck)
}

// TestDoubtfulReload: after a failed reload, restoring the old content also needs a reload, because
// the load balancer may have loaded the new content.
func TestDoubtfulReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.apply(t, "check:- whole:one reload:one", "one", "")
	f.driver.text, f.driver.reload = "two", errors.New("boom")
	f.apply(t, "check:one whole:two reload:two", "one", apply.StageReload)
	f.driver.text, f.driver.reload = "one", nil
	f.apply(t, "reload:one", "one", "")
}

// TestNobodyToReload: if the load balancer does not run, the checked file is installed for its next
// start, but not recorded as loaded.
func TestNobodyToReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.driver.reload = fmt.Errorf("%w: no socket", reload.ErrNotRunning)
	f.apply(t, "check:- whole:one reload:one", "one", apply.StageReload)
	f.apply(t, "reload:one", "one", apply.StageReload)
	f.driver.reload = nil
	f.apply(t, "reload:one", "one", "")
}

// TestDiedBeforeReload: if the process died after it installed the file and before the reload, the
// next process reloads.
func TestDiedBeforeReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	if err := f.store.SaveTarget(f.ID(), record.Applied{}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(f.dest, []byte("one"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.apply(t, "reload:one", "one", "")
}

func TestWithoutReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	res, err := f.Apply(context.Background(), adapter.Pools{}, nil)
	if err != nil || !res.Wrote || res.Reloaded {
		t.Errorf("got %+v, %v", res, err)
	}
	if p, err := f.Plan(context.Background(), adapter.Pools{}); err != nil || p.Wrote || p.Reason == "" {
		t.Errorf("plan %+v, %v", p, err)
	}
	f.apply(t, "reload:one", "one", "")

	silent := newFixture(t, nil)
	silent.driver.silent = true
	silent.apply(t, "check:- whole:one", "one", "")
	silent.apply(t, "", "one", "")
}

// TestForeignFile: files of other programs are replaced only with adopt. Changes of generated files
// are reverted.
func TestForeignFile(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		found string
		adopt bool
		log   string
		file  string
		stage apply.Stage
	}{
		"foreign":        {"theirs", false, "", "theirs", apply.StageWrite},
		"foreign, adopt": {"theirs", true, "check:theirs whole:one reload:one", "one", ""},
		"empty":          {"", false, "check: whole:one reload:one", "one", ""},
		"marked as ours": {"# by gossip-lbsync\nold", false, "check:# by gossip-lbsync\nold whole:one reload:one", "one", ""},
		"mark too late":  {"x\n# by gossip-lbsync", false, "", "x\n# by gossip-lbsync", apply.StageWrite},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, func(c *config.Target) { c.Files[0].Adopt = tt.adopt })
			if err := os.WriteFile(f.dest, []byte(tt.found), 0o600); err != nil {
				t.Fatal(err)
			}
			if un, err := f.Unrecorded(); err != nil || un != (tt.found != "") {
				t.Errorf("unrecorded: %t, %v", un, err)
			}
			f.apply(t, tt.log, tt.file, tt.stage)
		})
	}
	f := newFixture(t, nil)
	f.apply(t, "check:- whole:one reload:one", "one", "")
	if un, err := f.Unrecorded(); un || err != nil {
		t.Errorf("unrecorded: %t, %v", un, err)
	}
	if err := os.WriteFile(f.dest, []byte("edited by hand"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.apply(t, "", "edited by hand", apply.StageWrite)
}

// TestEndOfProcess: when the process ends, no new update begins. An update that is already
// installing its file also completes the reload. Otherwise, the file and the load balancer would
// differ.
func TestEndOfProcess(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := f.Apply(ctx, adapter.Pools{}, permission); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(f.dest); err == nil {
		t.Error("a pass began although the process ends")
	}

	late, cancel := context.WithCancel(context.Background())
	f = newFixture(t, nil)
	f.driver.atWhole = cancel
	if res, err := f.Apply(late, adapter.Pools{}, permission); err != nil || !res.Reloaded {
		t.Errorf("got %+v, %v", res, err)
	}
}

// TestOldFileBetweenAttempts: after a failed reload, the old file stays until the next attempt.
func TestOldFileBetweenAttempts(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.apply(t, "check:- whole:one reload:one", "one", "")
	f.driver.text, f.driver.reload = "two", errors.New("cannot bind")
	pause := func(context.Context, apply.Need) (func(error), error) { return nil, &reload.WaitError{Why: "a pause"} }
	for range 2 {
		f.apply(t, "check:one whole:two reload:two", "one", apply.StageReload)
		res, err := f.Apply(t.Context(), adapter.Pools{}, pause)
		if data, _ := os.ReadFile(f.dest); err != nil || res.Waits != "a pause" || res.Wrote || string(data) != "one" {
			t.Fatalf("during the pause, the file holds %q: %+v, %v", data, res, err)
		}
	}
	f.driver.reload = nil
	f.apply(t, "check:one whole:two reload:two", "two", "")
}

func TestCheckUnchanged(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.apply(t, "check:- whole:one reload:one", "one", "")
	f.Updater = apply.New(f.Config(), f.driver, f.store)
	f.CheckUnchanged()
	f.driver.whole = errors.New("no log file")
	f.apply(t, "check:one whole:one", "one", apply.StageCheck)
	f.driver.whole = nil
	f.apply(t, "check:one whole:one", "one", "")
	f.apply(t, "", "one", "")

	// The failure stays when the rejected change is no longer needed.
	f.driver.text, f.driver.check = "two", errors.New("no certificate")
	f.apply(t, "check:one", "one", apply.StageCheck)
	f.driver.text = "one"
	f.apply(t, "check:one", "one", apply.StageCheck)
}
