package client

import (
	"context"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
	"github.com/gossip/gossip/agent/x/failing"
)

// This file has the client's part of a deploy during an outage. Package outage describes the rules.

// noteOutage records that the agent has refused a start, which it was asked for at a time. The
// agent counts requests for seconds before each refusal, so the next request needs no pause.
func (d *deploy) noteOutage(asked time.Time) {
	if d.outageSince.IsZero() {
		d.outageSince = asked
	}
	d.note("waiting up to %v, because %v", outage.MaxWait, outage.ErrNew)
}

// outageWaited returns api.RolloutStartRequest.OutageWaited.
func (d *deploy) outageWaited() api.Duration {
	if d.outageSince.IsZero() {
		return 0
	}
	return api.Duration(time.Since(d.outageSince))
}

// checkEarlierOutage is for a call that has found its release installed. It returns an error if the
// last deploy has ended in an outage that still lasts. Otherwise a retry would turn that job green.
func (d *deploy) checkEarlierOutage(ctx context.Context) error {
	if d.ownRollout != nil || d.Options.AcceptsAllErrors() || len(d.status.Deploys) == 0 {
		return nil
	}
	last := d.status.Deploys[0].Rollout
	if !outage.Outlasts(last) {
		return nil
	}

	return d.withClient(ctx, func(c *Client) error {
		req := api.DeployStatusRequest{Service: d.Service, Requests: true}
		resp, err := call[api.DeployStatusResponse](ctx, c, api.CommandDeployStatus, req)
		if err != nil || len(resp.Services) == 0 || !outage.Is(resp.Services[0].FailedShare) {
			return err
		}
		return d.outageError(last, resp.Services[0].FailedShare)
	})
}

// outageError describes a promoted rollout after which a share of the requests fails.
func (d *deploy) outageError(r api.Rollout, failedShare float64) error {
	remedies := ""
	k := kind.OfRollout(r)
	if k == kind.Deploy && failing.Revertible(r) {
		remedies += "; if the release is the cause, run " + d.command("gossip deploy", d.Service, "-undo")
	}
	if k.AsksHealth(d.Service) {
		remedies += "; behind a maintenance page, deploy with -max-errors 100%"
	}
	return fmt.Errorf("%s is the release of %s, but %s%s",
		d.id, d.Service, failing.Clause(failedShare), remedies)
}
