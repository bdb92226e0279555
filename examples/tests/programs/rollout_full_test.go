//go:build linux && testall

package programs_test

import (
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// Twelve hosts, and 500 requests a second to each load balancer.

func TestFullRolloutByCommand(t *testing.T) {
	ctx := within(t)
	d := startDeploys(ctx, t, 12, 500)
	d.withoutFailure(ctx, d.command(ctx), "v2", "")
	for _, release := range []string{fleet.Answers500, fleet.DoesNotStart, fleet.InstallFails} {
		d.withoutFailure(ctx, d.command(ctx, "-timeout=10s"), release, causes[release])
	}
	if r := d.run(ctx, d.command(ctx, "-watch=15s"), fleet.BreaksLater, causes[fleet.BreaksLater]); r.Answers[fleet.BreaksLater] == 0 {
		t.Error("the release got no requests before it broke")
	}
}

func TestFullRolloutByTerraform(t *testing.T) {
	need(t, "terraform", "tofu")
	ctx := within(t)
	d := startDeploys(ctx, t, 12, 500)
	apply := d.terraform(ctx, `timeout = "10s"`)
	d.withoutFailure(ctx, apply, "v2", "")
	for _, release := range []string{fleet.Answers500, fleet.DoesNotStart, fleet.InstallFails} {
		d.withoutFailure(ctx, apply, release, causes[release])
	}
}
