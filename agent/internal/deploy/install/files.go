package install

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/folder"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/x/filelock"
)

// This file brings the files of a release to the host, and restarts the units of -dir. Package
// folder writes the files, and leaves the other files of the host alone.

const journalFile = ".journal"

// job is an order that root has accepted.
type job struct {
	protocol.Order
	policy
	findings *plan.Findings
	files    []bundle.File
	change   *folder.Change // nil if no files come or go

	// These are Order.Builds and Order.Alone, which can differ between two tries of one order.
	tested protocol.Builds
	alone  bool
}

func newJob(order protocol.Order, files []bundle.File) job {
	j := job{Order: order, policy: policyOf(order), findings: &plan.Findings{}, files: files}
	j.tested = order.Builds
	j.alone = order.Alone
	j.Builds = ""
	j.Alone = false
	return j
}

// canBeRolledBack reports whether the job is part of a deploy that a rollback can follow.
func (j job) canBeRolledBack() bool { return j.Rollout != "" && !j.RollsBack }

// edits returns a finder for the files of an install that were since changed on the host.
func (in Installer) edits(last installed) *folder.Edits {
	return &folder.Edits{Dir: in.destination().Dir, Want: last.Checksums}
}

// destination returns the folder that gets the files of releases.
func (in Installer) destination() folder.Folder {
	if in.Compose != "" {
		return folder.Folder{Dir: in.folder(), Journal: in.path(journalFile)}
	}
	return folder.Folder{Dir: in.Dir, Journal: in.path(journalFile), NewMode: cmp.Or(in.FileMode, 0o600)}
}

// HasFiles reports whether the folder has files of a release.
func (in Installer) HasFiles() bool { return in.destination().Owned() }

// CheckFolder returns an error unless releases can bring files.
func (in Installer) CheckFolder() error {
	shared := []string{
		"/", "/etc", "/etc/gossip", "/home", "/mnt", "/opt", "/run", "/srv", "/tmp",
		"/usr", "/usr/local", "/var", "/var/lib", "/var/www",
	}

	dir := in.destination().Dir
	info, err := os.Stat(dir)
	switch {
	case in.Compose != "" && slices.Contains(shared, dir):
		return fmt.Errorf("a release with files would make %s inaccessible to other users; give the Compose file its own directory", dir)
	case in.Compose == "" && err != nil:
		return err
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	}
	return in.System.Trust(dir)
}

// planFiles returns the change that the job makes to the folder, without writing anything. A job
// without files restores the host's own files. The result is nil if neither the job nor the host
// has files of a release.
func (in Installer) planFiles(j job, s state) (*folder.Change, error) {
	if j.Files == "" && !s.signed.Active && !in.HasFiles() {
		return nil, nil
	}

	// An unsuitable folder blocks a release with files, but not the return to the host's own files.
	if err := in.CheckFolder(); err != nil && j.Files != "" {
		return nil, err
	}

	// Compose reads the tag from .env, so a .env of the release gets that line.
	files := slices.Clone(j.files)
	dest := in.destination()
	for i, f := range files {
		if f.Name == ".env" && in.Compose != "" {
			files[i].Data = []byte(compose.WithRelease(string(f.Data), j.Release))
		}
	}
	change, err := dest.Plan(files)
	if err != nil {
		return nil, err
	}

	// If a release lacks a file that earlier releases had, the host's original returns. Object to that
	// in a deploy: a release from a fresh Git checkout lacks ignored files such as .env, and would
	// bring back old passwords.
	for _, name := range change.Restored {
		if j.Files != "" && j.Deploys() {
			const isNew = true // this release causes the problem, so it is not a mere warning
			problem := "the release lacks " + name + ", so the host's own file from before would return"
			j.findings.Object(force.RestoredFile, isNew, problem, "add the file, which may be empty")
		}
	}

	// Root will use these files, so the user of the agent must not be able to change them.
	for _, name := range change.Names() {
		if err := in.System.Trust(filepath.Join(dest.Dir, name)); err != nil {
			return nil, err
		}
	}
	return change, nil
}

func (j job) writeFiles() error {
	if j.change == nil {
		return nil
	}
	if err := j.change.Apply(); err != nil {
		return public(fmt.Errorf("cannot write the files: %w", err))
	}
	return nil
}

// finishFiles completes a change of files that a crash has interrupted, also if no valid order
// follows the boot. It ignores errors: the record has no release then, so the next install writes
// all files again, and reports a failure.
func (in Installer) finishFiles() {
	if r, err := readRecord(in.path(recordFile)); err != nil || r.Release != "" || !in.HasFiles() {
		return
	}
	if lock, err := filelock.Open(in.path(".lock")); err == nil {
		_ = in.destination().Finish()
		_ = lock.Release()
	}
}

// withdraw rolls back the first release of a service. Without files, it only forgets that release.
// With files, it first restores the host's own files, and the tag that ran with them.
func (in Installer) withdraw(ctx context.Context, j job, s *state) error {
	if !s.signed.Active {
		return in.forget(s)
	}
	if !s.changedBy(j.Rollout) {
		return nil // the files are not from this deploy
	}

	j.Release = s.signed.Tag
	if in.Compose != "" {
		j.Release = cmp.Or(s.signed.Ran, j.Release)
	}
	if err := in.install(ctx, j, s); err != nil {
		return err
	}
	return in.forget(s)
}

// prepareProgram prepares an install without Compose. The returned steps run the program of the
// user, or restart the units if there is no program. They must not be run after an error.
func (in Installer) prepareProgram(ctx context.Context, j job) (steps func(*installed) error, err error) {
	args := append([]string{"systemctl", "restart"}, in.Units...)
	cause := "the unit " + strings.Join(in.Units, " or ") + " does not start"
	var programErr error
	if in.Program != "" {
		args = []string{in.Program, j.Release}
		cause = in.Program + " has failed"
		programErr = in.checkProgram()
	}

	steps = func(*installed) error {
		// Without files in the release, an earlier release runs with the files that the host has today.
		if j.change == nil && j.returnsToEarlier() {
			j.findings.Warn(presentFiles)
		}
		if in.Dir != "" && len(in.Units) > 0 {
			// After a release that kept crashing, systemd's start limit would refuse the restart. The
			// error is ignored, because reset-failed fails for a unit that is not loaded.
			reset := append([]string{"systemctl", "reset-failed"}, in.Units...)
			_, _ = in.System.Output(ctx, Command{Args: reset, Dir: "/"})
		}
		return because(cause, in.System.Run(ctx, Command{Args: args, Dir: "/", Release: j.Release}))
	}

	if programErr != nil {
		return steps, public(programErr)
	}
	return steps, j.refusal(j.findings)
}
