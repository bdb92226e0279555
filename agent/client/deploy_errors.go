package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// failure describes a rollout that has not succeeded on all hosts. The cause is last, because it can
// be the output of a program.
func (d *deploy) failure(r api.Rollout) error {
	what := "the deploy of " + d.id.String()
	switch kind.OfRollout(r) {
	case kind.Restart:
		what = "the restart of " + d.Service
	case kind.Repair:
		what = "the repair of " + d.Service
	}

	switch {
	case r.State == api.RolloutPromoted:
		// The release has become stable despite failed hosts.
		failed := failedHosts(r)
		var names []string
		for _, m := range failed {
			names = append(names, m.Name)
		}
		return fmt.Errorf("%s is the release of %s, but has failed on %s "+
			"(repair that, and run %s): %s",
			d.id, d.Service, phrase.Some(names), d.command("gossip deploy", d.Service, d.id.Tag), failed[0].Error)
	case r.NeedsApproval:
		return fmt.Errorf("%s has passed wave %d, and %w; run %s or %s",
			what, r.Wave, ErrNeedsApproval,
			d.command("gossip rollout resume", r.ID), d.command("gossip rollout abort", r.ID))
	case r.State == api.RolloutPaused:
		return fmt.Errorf("%s is paused until %s or %s%s: %s",
			what, d.command("gossip rollout resume", r.ID), d.command("gossip rollout abort", r.ID),
			d.exposedHosts(r), r.Reason)
	case r.State == api.RolloutRolledBack && kind.OfRollout(r) != kind.Repair:
		return fmt.Errorf("%s has failed, and %s%s: %s", what, d.stateAfterRollback(r), d.undoRemedies(r), r.Reason)
	default:
		// The rollout was superseded, or is a repair, which has no other release to return to.
		return fmt.Errorf("%s has failed: %s", what, r.Reason)
	}
}

// command returns a suggestion for the user who has started the deploy, in quotes.
func (d *deploy) command(start string, args ...string) string {
	return "'" + suggest.After(d.SudoUser).Command(start, args...) + "'"
}

// exposedHosts names the hosts that keep the release during a pause for failed requests, in
// parentheses, or returns "". Each may fail requests, but the reason of the pause blames at most one.
func (d *deploy) exposedHosts(r api.Rollout) string {
	var names []string
	for _, m := range r.Members {
		if m.Phase == api.PhaseUpdated {
			names = append(names, m.Name)
		}
	}
	if r.Blamed == "" || len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s stays on %s)", d.id.Tag, strings.Join(names, ", "))
}

// stateAfterRollback returns a clause that says what the hosts run after a rollback.
func (d *deploy) stateAfterRollback(r api.Rollout) string {
	var stuck []string // hosts that may still run the failed release
	for _, m := range r.Members {
		switch {
		case m.Phase == api.PhaseReturned, m.Phase == api.PhaseSkipped:
			// The host has the earlier release again, or the rollout has left it out.
		case m.Phase == api.PhaseWithdrawn && d.id.Files != "":
			// The host had no earlier release to return to, but has its own files again.
		default:
			stuck = append(stuck, m.Name)
		}
	}

	firstRelease := r.StableVersion == 0
	switch {
	case firstRelease && len(stuck) > 0:
		return "without an earlier release, " + phrase.Some(stuck) + " may still run it"
	case firstRelease:
		return d.Service + " has no release"
	case len(stuck) > 0:
		return fmt.Sprintf("%s did not return to %s (see %s)",
			phrase.Some(stuck), d.stable(), d.command("gossip deploy", d.Service))
	default:
		return d.Service + " keeps " + d.stable().String()
	}
}

// undoRemedies returns the remedies for an undo that was rolled back, in parentheses, or "".
func (d *deploy) undoRemedies(r api.Rollout) string {
	var ways []string
	if d.id.Files != d.stable().Files {
		ways = append(ways, fmt.Sprintf("its files may have a password that no longer works; "+
			"to go back with the present files, run %s",
			d.command("gossip deploy", d.Service, d.id.Tag, "-files DIR -key-file FILE")))
	}
	if r.Blamed != "" {
		ways = append(ways, "to accept the failed requests, repeat the undo with -force")
	}
	if kind.OfRollout(r) != kind.Undo || len(ways) == 0 {
		return ""
	}
	return " (" + strings.Join(ways, "; ") + ")"
}

// stillCrashing returns an error if this deploy's rollout has reached all hosts, and the only fault is
// that containers or units crash or are stopped. They were down before, or the rollout would have
// failed, so a wait would not help.
func (d *deploy) stillCrashing() error {
	if d.ownRollout == nil {
		return nil // this deploy has had no rollout
	}

	var hosts, causes []string
	for _, h := range d.status.Hosts {
		if h.State.LeftOut() || h.Runs(d.id.Tag) {
			continue
		}

		found := h.Observed.Find(api.DifferenceCrashing)
		if found == nil {
			found = h.Observed.Find(api.DifferenceStopped)
		}
		installedButDown := h.State == api.HostDiffers && h.Release == d.id.Tag && found != nil
		if !installedButDown {
			return nil // this host is behind for another reason
		}

		hosts = append(hosts, h.Name)
		if !slices.Contains(causes, found.Text) {
			causes = append(causes, found.Text)
		}
	}

	if len(hosts) == 0 {
		return nil
	}
	return fmt.Errorf("%s is the release of %s, but is not ready on %s (%s: %s)",
		d.id.Tag, d.Service, phrase.Some(hosts), api.HostDiffers, strings.Join(causes, "; "))
}

func failedHosts(r api.Rollout) []api.RolloutMember {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m api.RolloutMember) bool { return m.Error == "" })
}

// fetchFailureLog fetches the install log of the host on which this deploy's rollout has failed.
// That is the host that is blamed for failed requests, or else the first host with an error. Only
// hosts that use gossip's installer keep a log. Without a log, the result is nil. An error in
// reading the log is only reported as a note.
func (d *deploy) fetchFailureLog(ctx context.Context) (_ *api.DeployLog, decrypted bool) {
	req := api.DeployLogRequest{Service: d.Service, ID: d.ownRollout.ID, Host: d.ownRollout.Blamed}
	if failed := failedHosts(*d.ownRollout); req.Host == "" && len(failed) > 0 {
		req.Host = failed[0].Name
	}

	hasInstaller := slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool {
		return h.Name == req.Host && h.Installer
	})
	if !hasInstaller {
		return nil, false
	}

	var log api.DeployLog
	err := d.withClient(ctx, func(c *Client) (err error) {
		log, err = call[api.DeployLog](ctx, c, api.CommandDeployLog, req)
		return err
	})
	if err == nil {
		decrypted = log.Encrypted
		log, err = d.decrypt(log)
	}
	if err != nil {
		d.note("cannot read the log of %s: %v", req.Host, err)
	}

	if log.Text == "" {
		return nil, false
	}
	return &log, decrypted
}

// overtakenError names the release that has replaced this one: the one that was announced later, or
// else the one that is being rolled out, or else the stable one.
func (d *deploy) overtakenError() error {
	newer := d.stable()
	if d.overtaken() {
		newer = d.requested()
	} else if other := d.status.Unfinished(); other != nil {
		newer = idOf(*other)
	}
	return fmt.Errorf("the deploy of %s was replaced by a newer one, of %s", d.id, cmp.Or(newer.String(), "no release"))
}

// checkRollback returns an error if a host has failed to return from another release.
func (d *deploy) checkRollback(other bundle.ID, r api.Rollout) error {
	for _, m := range r.Members {
		if m.Phase == api.PhaseReturnFailed {
			return fmt.Errorf("%s was not deployed, because the rollback of %s has failed on %s "+
				"(use -force to deploy anyway): %s",
				d.id, other, m.Name, m.Error)
		}
	}
	return nil
}
