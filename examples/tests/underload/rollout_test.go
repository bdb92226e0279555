//go:build linux

package underload_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// These tests have the cases of rollouts that need load balancers. Faults of agents and of the
// network are tested in agent/internal/deploy/rollout.

const (
	releaseKey = "release/web"
	perSecond  = 50 // requests to each load balancer
)

// deploys is a fleet behind HAProxy and nginx whose entry handler only installs and restarts.
type deploys struct {
	*fleet.Fleet
	t      *testing.T
	stage  *harness.Stage
	stable string // the release that all hosts run
}

// deployer rolls a release out.
type deployer func(release string) (harness.Result, error)

func startDeploys(ctx context.Context, t *testing.T, hosts int) *deploys {
	t.Helper()
	s := stage(t)
	f := startFleet(ctx, t, s, fleet.Config{Hosts: hosts, HAProxy: true, Nginx: true, Args: func(h *fleet.Host) []string {
		// The first value of the entry is the release that already runs.
		return []string{fmt.Sprintf(`-event-handler=entry:%s=test ! -e %s || %s "$(cat)"`, releaseKey, s.Path("prepared"), h.Install)}
	}})
	must(f.LB.Must(ctx, "kv", "put", "-wait=2m", releaseKey, fleet.FirstRelease))(t)
	must(s.Write("prepared", ""))(t)
	return &deploys{Fleet: f, t: t, stage: s, stable: fleet.FirstRelease}
}

func (d *deploys) command(ctx context.Context, options ...string) deployer {
	return func(release string) (harness.Result, error) {
		return d.LB.Command(ctx, "rollout", append([]string{"start", releaseKey, release, "-service=web"}, options...)...)
	}
}

func (d *deploys) terraform(ctx context.Context, options ...string) deployer {
	tf := must(d.stage.Terraform(fmt.Sprintf(`terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
provider "gossip" { address = %q }
variable "release" {}
import {
  to = gossip_entry.release
  id = %[2]q
}
resource "gossip_entry" "release" {
  key     = %[2]q
  value   = var.release
  rollout {
    service = "web"
    %[3]s
  }
}
`, d.Hosts[0].RPC, releaseKey, strings.Join(options, "\n"))))(d.t)
	must(tf.Must(ctx, "init"))(d.t)
	return func(release string) (harness.Result, error) {
		return tf.Run(ctx, "apply", "-auto-approve", "-var=release="+release)
	}
}

// run deploys under load, and checks the result. Without a cause, all hosts must end with the
// release. Otherwise only the first wave may have started it, and all must end with the stable one.
func (d *deploys) run(ctx context.Context, deploy deployer, release, cause string) load.Summary {
	t, began := d.t, time.Now()
	t.Helper()
	before := map[*fleet.Host]int{}
	for _, h := range d.Hosts {
		before[h] = len(h.Releases())
	}
	clients := d.StartLoad(ctx, perSecond)
	defer clients.Stop()
	r := must(deploy(release))(t)
	result := clients.Stop()
	t.Logf("%s: %.1f s, %d requests, %d failed, responses %v\n%s%s", release, time.Since(began).Seconds(),
		result.Requests, len(result.Failures), result.Answers, r.Stdout, r.Stderr)

	code := 1
	if cause == "" {
		code, d.stable = 0, release
	}
	if r.Code != code || !strings.Contains(strings.Join(strings.Fields(r.Stderr), " "), cause) {
		t.Fatalf("%s: exit code %d, want %d and the cause %q", release, r.Code, code, cause)
	}
	for i, h := range d.Hosts {
		var want []string
		switch {
		case cause == "", i == 0 && release == fleet.InstallFails:
			want = []string{d.stable}
		case i == 0:
			want = []string{release, d.stable}
		}
		if got := h.Releases()[before[h]:]; !slices.Equal(got, want) {
			t.Errorf("%s: %s has started %v, want %v", release, h.Name, got, want)
		}
		if got, err := harness.Get(ctx, h.Web); err != nil || got != d.stable {
			t.Errorf("%s: %s answers %q (%v), want %q", release, h.Name, got, err, d.stable)
		}
	}
	eventually(ctx, t, func() error { // Terraform promotes on another agent
		if got := strings.TrimSpace(must(d.LB.Must(ctx, "kv", "get", releaseKey))(t)); got != d.stable {
			return fmt.Errorf("%s: the entry is %q, want %q", release, got, d.stable)
		}
		return nil
	})
	if err := d.Serving(ctx, len(d.Hosts)); err != nil {
		t.Fatal(err)
	}
	return result
}

// withoutFailure is run for a release with which no request may fail.
func (d *deploys) withoutFailure(ctx context.Context, deploy deployer, release, cause string) {
	d.t.Helper()
	if r := d.run(ctx, deploy, release, cause); r.Err() != nil || r.Answers[d.stable] == 0 {
		d.t.Errorf("%s: %v; responses: %v", release, r.Err(), r.Answers)
	}
}

// The causes with which the bad releases fail.
var causes = map[string]string{
	fleet.Answers500:   "500 Internal Server Error",
	fleet.DoesNotStart: "connection refused",
	fleet.InstallFails: "cannot unpack release",
	fleet.BreaksLater:  "500 Internal Server Error",
}

func TestRolloutOfGoodRelease(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	d := startDeploys(ctx, t, 12)
	d.withoutFailure(ctx, d.command(ctx, "-watch=0s", "-drain=0s"), "v2", "")

	// The command is killed, and the release breaks as soon as it has passed. Requests fail until a
	// check notices that.
	d.run(ctx, func(release string) (harness.Result, error) {
		cli := must(d.stage.Start("rollout", "gossip", "rollout", "start", "-rpc-addr="+d.LB.RPC,
			releaseKey, release, "-service=web", "-watch=2m", "-drain=0s", "-max-errors=100%"))(t)
		eventually(ctx, t, func() error {
			if cli.Running() && !strings.Contains(cli.Log(), "wave 1 of") {
				return fmt.Errorf("the rollout has not started: %s", cli.Log())
			}
			return nil
		})
		cli.Kill()
		eventually(ctx, t, func() error {
			status, err := d.LB.Must(ctx, "rollout", "status", "-format=json", releaseKey)
			if err == nil && !strings.Contains(status, `"phase": "updated"`) && strings.Contains(status, `"state": "running"`) {
				err = fmt.Errorf("no host is updated: %s", status)
			}
			return err
		})
		if err := d.Hosts[0].Break(); err != nil {
			t.Fatal(err)
		}
		return d.LB.Command(ctx, "rollout", "status", "-follow", releaseKey)
	}, fleet.BreaksLater, causes[fleet.BreaksLater])
}

func TestRolloutOfBadReleases(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	d := startDeploys(ctx, t, 3)
	for _, release := range []string{fleet.Answers500, fleet.DoesNotStart, fleet.InstallFails} {
		d.withoutFailure(ctx, d.command(ctx, "-drain=0s", "-timeout=12s"), release, causes[release])
	}
}

func TestRolloutByTerraform(t *testing.T) {
	t.Parallel()
	need(t, "terraform", "tofu")
	ctx := within(t)
	d := startDeploys(ctx, t, 2)
	apply := d.terraform(ctx, `watch = "0s"`, `drain = "0s"`, `timeout = "12s"`)
	d.withoutFailure(ctx, apply, "v2", "")

	// The output of a check may quote a secret, so Terraform names only the host, and this command.
	d.withoutFailure(ctx, apply, fleet.Answers500, "web-1 failed")
	r := must(d.LB.Command(ctx, "rollout", "status", releaseKey))(t)
	if status := strings.Join(strings.Fields(r.Stdout+r.Stderr), " "); !strings.Contains(status, causes[fleet.Answers500]) {
		t.Errorf("the status lacks the cause: %s", status)
	}
}
