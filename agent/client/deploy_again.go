package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// restart installs the present release again on all hosts.
func (d *deploy) restart(ctx context.Context) error {
	if other := d.status.Unfinished(); other != nil {
		return fmt.Errorf("the deploy of %s has not ended; wait for it, or run 'gossip rollout abort %s'", idOf(*other), other.ID)
	}
	d.id, d.value = d.stable(), []byte(d.status.Release)
	if d.id.Tag == "" {
		return fmt.Errorf("%s has no release, so there is nothing to restart", d.Service)
	}
	if err := d.compareFiles(ctx); err != nil {
		return err
	}
	r, err := d.request(ctx, d.DryRun)
	if err != nil {
		return err
	}
	d.own = &r
	if d.DryRun {
		return nil
	}
	return d.finish(ctx)
}

// repairable reports whether the release is stable, but some hosts do not run it. Each call of Deploy
// starts at most one rollout, so a repair that does not last is an error.
func (d *deploy) repairable() bool {
	return d.own == nil && d.status.Unfinished() == nil && slices.ContainsFunc(d.status.Hosts, api.DeployHost.NeedsRepair)
}

// startRepair installs the release again on these hosts.
func (d *deploy) startRepair(ctx context.Context) error {
	d.repair = true
	r, err := d.request(ctx, d.DryRun)
	if err == nil {
		d.own = &r
	}
	return err
}

// awaitObservations lets the installers see a change that came just before this call. They look once a second.
func (d *deploy) awaitObservations(ctx context.Context) {
	const lag = 1500 * time.Millisecond
	if slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool { return h.Observed != nil }) {
		select {
		case <-time.After(lag):
		case <-ctx.Done():
		}
	}
}

// starting returns an error while a container may yet turn out to need a repair.
func (d *deploy) starting() error {
	for _, h := range d.status.Hosts {
		if found := h.Observed.Find(api.DifferenceStarting); found != nil && !h.State.LeftOut() {
			return fmt.Errorf("on %s, %s", h.Name, found.Text)
		}
	}
	return nil
}
