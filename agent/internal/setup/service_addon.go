package setup

import (
	"context"
	"errors"
)

// Releases is all that Service knows of deploys: the half of 'service init' that sets up an installer.
// Service calls its methods in this order, and ObserveWorker at any time after Plan. It skips Decide
// with NoStart or Remove, and a dry run ends before Change.
type Releases interface {
	// Complete checks its own options, and reports whether they name a way to install releases.
	Complete() (installs bool, err error)
	// Inspect reads its own files. It keeps service for the other methods.
	Inspect(ctx context.Context, service *ServiceRun) error
	// Plan may add to the planned settings, and makes the checks that need no agent.
	Plan(ctx context.Context) error
	// Decide makes the checks that need the agent, and reports whether Change installs a release.
	Decide(ctx context.Context) (installs bool, err error)
	// Change makes its changes around ServiceRun.WriteSettings, and undoes all after an error.
	Change(ctx context.Context) (drained bool, err error)
	// Confirm waits until the agent reports these changes.
	Confirm(ctx context.Context)

	// ObserveWorker runs the check of a worker.
	ObserveWorker(ctx context.Context) error
}

// noReleases only defines the service.
type noReleases struct{ service *ServiceRun }

func (*noReleases) Complete() (bool, error)              { return false, nil }
func (*noReleases) Plan(context.Context) error           { return nil }
func (*noReleases) Decide(context.Context) (bool, error) { return false, nil }
func (*noReleases) Confirm(context.Context)              {}

func (*noReleases) ObserveWorker(context.Context) error {
	return errors.New("only an installer can check a worker")
}

func (n *noReleases) Inspect(_ context.Context, service *ServiceRun) error {
	n.service = service
	return nil
}

func (n *noReleases) Change(ctx context.Context) (drained bool, err error) {
	ctx, cancel := n.service.Uninterrupted(ctx)
	defer cancel()
	if err := n.service.WriteSettings(ctx); err != nil {
		return false, n.service.Abandon(err)
	}
	return false, nil
}
