package client

import (
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

// DeployRequest installs a release on the hosts of a service.
type DeployRequest struct {
	Service string
	Release string // empty with Undo and Options.Restart
	// FilesDir is a folder whose files are part of the release. It requires Key.
	FilesDir string
	// Key is the content of the service's deploy key. It is sent nowhere. Without FilesDir, it only
	// decrypts DeployResult.Log.
	Key []byte
	// Options set the pace. Deploy sets their fields Service, Deploy and Repair. Undo uses only Force.
	Options api.RolloutOptions
	// Undo returns to the previous release. UndoID is api.RolloutUndoRequest.ID.
	Undo     bool
	UndoID   string
	DryRun   bool
	SudoUser string // see api.RolloutStartRequest
	// AwaitHosts is how long the service may take to appear with its handler and check, on at least
	// MinHosts hosts that are not left out.
	AwaitHosts time.Duration
	MinHosts   int
	// AwaitApproval waits for the approval of Options.PauseAfter, in place of ErrNeedsApproval.
	AwaitApproval bool

	// Note, if not nil, gets each step that is not part of a rollout, as a clause.
	Note func(text string)
	// Progress, if not nil, gets each state of the rollout, and before it those of one that is aborted.
	Progress func(api.Deploy)
	// Compared, if not nil, gets DeployResult.Changes before the rollout starts.
	Compared func([]FileChange)
	// Warn, if not nil, gets each of FilesWarnings before the rollout starts, unless the present
	// release has the same files.
	Warn func(text string)
}

// Check returns an error if the request is invalid in any cluster.
func (r DeployRequest) Check() error {
	switch {
	case r.Service == "":
		return errNoService
	case r.Undo && r.Release != "":
		return errors.New("an undo takes no release")
	case r.Options.Restart && (r.Undo || r.Release != ""):
		return errors.New("a restart installs the present release, so it takes no other")
	case r.FilesDir != "" && (r.Undo || r.Options.Restart):
		return errors.New("an undo or a restart has the files of its release, and takes no others")
	case r.FilesDir != "" && r.Key == nil:
		return errors.New("files require the deploy key; '" +
			suggest.Command("gossip service keygen") + "' writes one")
	case r.Undo:
		return nil // it has no release or rollout options of its own to check
	case r.Options.Restart:
		_, err := r.options().Complete()
		return err
	case r.Release == "latest":
		return errors.New(`"latest" is no release: hosts would run different images, ` +
			"and a rollback would change nothing; use a tag that never changes, such as a version or a commit ID")
	}

	if err := api.CheckRelease(r.Release); err != nil {
		return err
	}
	_, err := r.options().Complete()
	return err
}

// options returns the options of the rollout for this request.
func (r DeployRequest) options() api.RolloutOptions {
	o := r.Options
	o.Service = r.Service
	o.Deploy = true
	o.Repair = false
	return o
}
