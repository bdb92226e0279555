package install

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/folder"
	"github.com/gossip/gossip/agent/internal/install/plan"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

const journalFile = ".journal"

// job is an order that root has accepted.
type job struct {
	protocol.Order
	policy
	findings *plan.Findings
	files    []bundle.File
	change   *folder.Change // nil if no files come or go
}

func newJob(order protocol.Order, files []bundle.File) job {
	return job{Order: order, policy: policyOf(order), findings: &plan.Findings{}, files: files}
}

// attempts reports whether a rollback can follow.
func (j job) attempts() bool { return j.Rollout != "" && !j.RollsBack }

// edits compares the folder with the files of an install.
func (in Installer) edits(last installed) *folder.Edits {
	return &folder.Edits{Dir: in.destination().Dir, Want: last.Checksums}
}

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
	shared := []string{"/", "/etc", "/etc/gossip", "/home", "/mnt", "/opt", "/run", "/srv", "/tmp", "/usr", "/usr/local", "/var", "/var/lib", "/var/www"}
	dir := in.destination().Dir
	switch info, err := os.Stat(dir); {
	case in.Compose != "" && slices.Contains(shared, dir):
		return fmt.Errorf("a release with files would close %s to other users; give the Compose file a folder of its own", dir)
	case in.Compose == "" && err != nil:
		return err
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is not a folder", dir)
	}
	return in.System.Trust(dir)
}

// planFiles returns nil if neither the release nor the host has files of a release.
func (in Installer) planFiles(j job, s state) (*folder.Change, error) {
	if j.Files == "" && !s.signed.Active && !in.HasFiles() {
		return nil, nil
	}
	if err := in.CheckFolder(); err != nil && j.Files != "" {
		return nil, err
	}
	files := slices.Clone(j.files)
	to := in.destination()
	for i, f := range files {
		if f.Name == ".env" && in.Compose != "" {
			files[i].Data = []byte(compose.WithRelease(string(f.Data), j.Release))
		}
	}
	change, err := to.Plan(files)
	if err != nil {
		return nil, err
	}
	// A checkout without its ignored files would bring back the passwords from before the first release.
	for _, name := range change.Restored {
		if j.Files != "" && j.Deploys() {
			j.findings.Object(true, "the release lacks "+name+", so the host's own file from before would return", "add the file, which may be empty")
		}
	}
	for _, name := range change.Names() {
		if err := in.System.Trust(filepath.Join(to.Dir, name)); err != nil {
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

// finishFiles completes what a crash has interrupted, also if no valid order follows the boot. The record
// is empty then, so the next install writes all files again, and reports a failure.
func (in Installer) finishFiles() {
	if r, err := readRecord(in.path(recordFile)); err != nil || r.Release != "" || !in.HasFiles() {
		return
	}
	if lock, err := filelock.Open(in.path(".lock")); err == nil {
		_ = in.destination().Finish()
		_ = lock.Release()
	}
}

// withdraw returns to the time before the first release. Without files, it only forgets that release.
func (in Installer) withdraw(ctx context.Context, j job, s *state) (err error) {
	switch {
	case !s.signed.Active:
	case !s.changedBy(j.Rollout):
		return nil
	default:
		j.Release = s.signed.Tag
		if in.Compose != "" {
			j.Release = cmp.Or(s.signed.Ran, j.Release)
		}
		err = in.install(ctx, j, s)
	}
	if err != nil {
		return err
	}
	return in.forget(s)
}

// prepareProgram is prepare without Compose.
func (in Installer) prepareProgram(ctx context.Context, j job) (steps func(*installed) error, err error) {
	args := []string{"systemctl", "restart", in.Unit}
	cause := "the unit " + in.Unit + " does not start"
	if in.Program != "" {
		args, cause, err = []string{in.Program, j.Release}, in.Program+" has failed", in.checkProgram()
	}
	return func(*installed) error {
		if j.change == nil && j.returns() {
			j.findings.Warn(presentFiles)
		}
		if in.Dir != "" && in.Unit != "" {
			// A bad release uses up the start limit of the unit. This fails for a unit that is not loaded.
			_, _ = in.System.Output(ctx, Command{Args: []string{"systemctl", "reset-failed", in.Unit}, Dir: "/"})
		}
		return because(cause, in.System.Run(ctx, Command{Args: args, Dir: "/", Release: j.Release}))
	}, cmp.Or(public(err), j.refusal(j.findings))
}
