package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// restart installs the present release again on all hosts, and waits for the result. A dry run only
// plans the rollout.
// The plan and its tests are in internal/deploy/rollout/deploy_restart_repair*.go.
func (d *deploy) restart(ctx context.Context) error {
	if other := d.status.Unfinished(); other != nil {
		return fmt.Errorf("the deploy of %s has not ended; wait for it, or run %s",
			idOf(*other), d.command("gossip rollout abort", other.ID))
	}

	d.id = d.stable()
	d.value = []byte(d.status.Release)
	if d.id.Tag == "" {
		return fmt.Errorf("%s has no release, so there is nothing to restart", d.Service)
	}

	// d.value is only the tag so far. If the release has files, compareFiles replaces d.value by the
	// stored value, which includes them.
	if err := d.compareFiles(ctx); err != nil {
		return err
	}

	r, err := d.requestRollout(ctx, d.DryRun)
	if err != nil {
		return err
	}
	d.ownRollout = &r
	if d.DryRun {
		return nil
	}
	return d.finish(ctx)
}

// checkRestarted returns an error if a promoted restart has missed hosts. Unlike a release, it does
// not reach them when they return. Hosts that have left or are in maintenance do not count.
func (d *deploy) checkRestarted(r api.Rollout) error {
	if !r.Options.Restart {
		return nil
	}

	var missed []string
	for _, m := range r.Members {
		restarted := m.Phase == api.PhaseUpdated || m.Phase == api.PhaseLeft
		counts := slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool {
			return h.Name == m.Name && h.State != api.HostMaintenance
		})
		if counts && !restarted {
			missed = append(missed, m.Name)
		}
	}
	if len(missed) == 0 {
		return nil
	}
	return fmt.Errorf("%s was restarted, except on %s; a host that was down keeps its old settings, "+
		"so repeat the restart when it is back, or run %s if it is gone",
		d.Service, phrase.Some(missed), d.command("gossip force-leave", phrase.Argument(missed[0], "HOST")))
}

// repeat is the deploy of the stable release. It repairs the hosts that need it, also if the tag has
// moved. The comparison comes first, because a repair sets the tag on the host back.
func (d *deploy) repeat(ctx context.Context) error {
	began := time.Now()
	tagErr := d.checkTag(ctx)
	d.awaitObservations(ctx, began)
	if err := d.verify(ctx); err != nil {
		return err
	}
	return cmp.Or(d.checkEarlierOutage(ctx), tagErr)
}

// checkTag returns an error if the tag of the stable release names another build than the hosts have
// installed. Agents of 0.10.0 report no such host.
func (d *deploy) checkTag(ctx context.Context) error {
	return d.withClient(ctx, func(c *Client) error {
		status, err := c.deployStatus(ctx, api.DeployStatusRequest{Service: d.Service, CompareTag: true})
		if err != nil || len(status.TagMoved) == 0 {
			return err
		}
		return fmt.Errorf("the tag %s has moved to another build, but %s keeps the earlier build on %s; "+
			"give the new build its own tag, and deploy that",
			d.id.Tag, d.Service, phrase.Some(status.TagMoved))
	})
}

// repairable reports whether the release is stable, but some hosts do not run it. Each call of Deploy
// starts at most one rollout, so a repair that does not last is an error.
func (d *deploy) repairable() bool {
	return d.ownRollout == nil &&
		d.status.Unfinished() == nil &&
		slices.ContainsFunc(d.status.Hosts, api.DeployHost.NeedsRepair)
}

// startRepair starts a rollout that installs the stable release again on the hosts that need it. A
// dry run only plans it.
func (d *deploy) startRepair(ctx context.Context) error {
	d.repair = true
	r, err := d.requestRollout(ctx, d.DryRun)
	if err == nil {
		d.ownRollout = &r
	}
	return err
}

// awaitObservations lets the installers see a change that came just before a time.
// They look once a second.
func (d *deploy) awaitObservations(ctx context.Context, since time.Time) {
	const lag = 1500 * time.Millisecond
	if slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool { return h.Observed != nil }) {
		select {
		case <-time.After(lag - time.Since(since)):
		case <-ctx.Done():
		}
	}
}

// checkStarting returns an error while a container may yet turn out to need a repair.
func (d *deploy) checkStarting() error {
	for _, h := range d.status.Hosts {
		if found := h.Observed.Find(api.DifferenceStarting); found != nil && !h.State.LeftOut() {
			return fmt.Errorf("on %s, %s", h.Name, found.Text)
		}
	}
	return nil
}
