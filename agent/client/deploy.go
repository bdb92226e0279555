package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
	"github.com/gossip/gossip/agent/x/hostwait"
)

// This file has the course of a deploy. Its tests are in internal/deploy/rollout: deploy_test.go for a
// repeated or failed deploy, and deploy_replace_test.go for a cancelled one, which keeps running.

// DeployResult is what Deploy has found last, also after an error.
type DeployResult struct {
	Service string `json:"service"`
	Release string `json:"release"`
	Files   string `json:"files,omitempty"` // as in api.DeployStatus
	// Changes are set by a request with files, sorted by name.
	Changes []FileChange `json:"changes,omitempty"`
	// Previous is the release at the start, or "".
	Previous string `json:"previous,omitempty"`
	// Rollout is nil if none was needed or started.
	Rollout *api.Rollout     `json:"rollout,omitempty"`
	Hosts   []api.DeployHost `json:"hosts"`
	// Log is that of the first host on which the release has failed, if it has one.
	Log *api.DeployLog `json:"log,omitempty"`
	// LogDecrypted means that the host has had a release with files, so Log can have their secrets.
	// Do not print it where the output is kept, as in CI.
	LogDecrypted bool `json:"-"`
	// Overridden has the guards that Options.Force has overridden: those of Rollout, and those against
	// the abort of another deploy.
	Overridden []api.OverriddenGuard `json:"overridden,omitempty"`
}

// ErrNeedsApproval is in the error of a deploy that has passed so far, and waits for a resume.
var ErrNeedsApproval = errors.New("waits for approval")

var errNoService = errors.New("the name of the service is empty")

// Deploy does what "gossip deploy" does. Except in a dry run, the error is nil only if each host that
// is up and not in maintenance runs the release, and passes its checks, and if fewer than half
// of the counted requests fail. Of several calls for a service, the last one wins. A rollout continues
// when ctx ends. If the cluster is at its limit of rollouts, or the deploy to replace runs a migration,
// Deploy waits up to Options.Timeout for its start. For a new outage to end, it waits up to 30 seconds.
func Deploy(ctx context.Context, cfg Config, req DeployRequest) (DeployResult, error) {
	d := &deploy{DeployRequest: req, cfg: cfg, key: api.DeployKey(req.Service)}
	d.id.Tag = req.Release

	// After an error, the later steps are skipped, but the result is still filled in.
	err := req.Check()
	if err == nil {
		d.content, err = req.read()
	}
	if err == nil {
		err = d.run(ctx)
	}

	// If a rollout has failed, fetch the log of the host on which it did.
	var log *api.DeployLog
	var decrypted bool
	if err != nil && d.ownRollout != nil && ctx.Err() == nil {
		log, decrypted = d.fetchFailureLog(ctx)
	}
	if d.client != nil {
		_ = d.client.Close()
	}

	return DeployResult{
		Service:      req.Service,
		Release:      d.id.Tag,
		Files:        d.id.Files,
		Changes:      d.changes,
		Previous:     d.previous,
		Rollout:      d.ownRollout,
		Hosts:        append([]api.DeployHost{}, d.status.Hosts...), // never nil
		Log:          log,
		LogDecrypted: decrypted,
		Overridden:   d.overriddenGuards(),
	}, err
}

// overriddenGuards returns DeployResult.Overridden.
func (d *deploy) overriddenGuards() []api.OverriddenGuard {
	guards := d.overridden.Describe()
	if d.ownRollout != nil {
		guards = append(guards, d.ownRollout.Overridden...)
	}
	return guards
}

const (
	deployPoll = 500 * time.Millisecond
	// deployRetries is how often one call of Deploy repeats steps that may have lost a race with
	// another deploy.
	deployRetries = 5
)

// deploy is the state of one call of Deploy. Other calls for the same service can run at the same
// time, so it keeps reading the status, and gives way to a release that was announced later.
type deploy struct {
	DeployRequest
	content
	forged      bool // the stable value claims to be the release, without its signature
	changes     []FileChange
	cfg         Config
	client      *Client          // see withClient
	key         string           // of the entry that has the release
	previous    string           // the stable release at the start
	status      api.DeployStatus // from the latest refresh
	ownRollout  *api.Rollout     // whose result is that of this deploy; nil until one is started or adopted
	repair      bool             // the rollout to start is a repair
	retries     int              // used so far, out of deployRetries
	queuedSince time.Time        // since when it waits for other rollouts
	noted       []string         // the texts that Note has received

	outageSince   time.Time // since when it waits for an outage to end
	migrationSeen time.Time // since when it waits for the migration of another deploy
	overridden    force.Set // by the replacement of other deploys

	// What an install has done with the containers is requested once, and reported once.
	askedForActions, notedActions bool
}

// run carries out a valid request, and waits for its result.
func (d *deploy) run(ctx context.Context) error {
	if err := d.awaitHosts(ctx); err != nil {
		return err
	}
	d.previous = d.status.Release

	// If an earlier call has left the same undo or restart paused, continue with its rollout.
	if other := d.status.Unfinished(); d.repeatsPaused(other) {
		d.adopt(ctx, *other)
		return d.finish(ctx)
	}

	if d.Undo {
		return d.undo(ctx)
	}
	if d.Options.Restart {
		return d.restart(ctx)
	}

	d.warnOfFiles()

	// Find out whether the release would be refused. A dry run ends here.
	if err := d.compareFiles(ctx); err != nil {
		return err
	}
	if err := d.plan(ctx); err != nil || d.DryRun {
		return err
	}

	if err := d.announce(ctx); err != nil {
		return err
	}
	return d.rollOut(ctx)
}

// rollOut makes the requested release the stable release of the service, and waits for the result.
// A service has only one rollout at a time, so any unfinished deploy must be dealt with first. The
// loop ends when d.start or d.adopt has set d.ownRollout.
func (d *deploy) rollOut(ctx context.Context) error {
	for d.ownRollout == nil {
		if err := d.refresh(ctx); err != nil {
			return err
		}
		if d.overtaken() {
			return d.overtakenError()
		}

		other := d.status.Unfinished()
		if other != nil && other.Release == "" {
			// The agent knows the other rollout, but has not received its release yet. Wait for the
			// release while retries are left.
			if again := d.awaitRetry(ctx); again {
				continue
			}
		}

		var err error
		switch {
		case other == nil && d.deployed():
			// The release is stable already, so at most a repair is needed.
			return d.repeat(ctx)
		case other == nil:
			err = d.start(ctx)
		case idOf(*other) != d.id || other.State == api.RolloutRollingBack:
			// The unfinished deploy will not install this release, and must end first.
			err = d.replace(ctx, *other)
		case other.NoDriver:
			// The unfinished deploy has this release, but has lost the agent that drives it. Whether
			// it is rolling back shows only after this agent has become its driver.
			err = d.takeOver(ctx, other.Rollout)
		default:
			// An earlier call is deploying the same release.
			d.adopt(ctx, *other)
		}
		if err == nil {
			continue
		}

		// The agent may have refused because another deploy came first. Other errors are final.
		if _, refused := errors.AsType[*RemoteError](err); !refused {
			return err
		}
		if again := d.awaitRetry(ctx); !again {
			return err
		}
	}

	if err := d.finish(ctx); err != nil {
		return err
	}
	if d.id.Tag == d.previous { // only the files are new, so the hosts have pulled no image
		return d.checkTag(ctx)
	}
	return nil
}

// awaitHosts reads the status until the hosts allow a deploy, for up to AwaitHosts.
func (d *deploy) awaitHosts(ctx context.Context) error {
	return hostwait.Until(ctx, hostwait.Config{
		Service:  d.Service,
		MinHosts: d.MinHosts,
		Undo:     d.Undo,
		Timeout:  d.AwaitHosts,
		Status: func(ctx context.Context) (api.DeployStatus, error) {
			err := d.refresh(ctx)
			return d.status, err
		},
		Permanent: []error{ErrUnsupported, ErrAuth},
		Waiting:   func(cause error) { d.note("waiting, because %v", cause) },
	})
}

// plan tries the deploy without changing anything, so that a refusal comes before the first change.
// In a dry run, the planned rollout becomes the result.
func (d *deploy) plan(ctx context.Context) error {
	other := d.status.Unfinished()
	switch {
	case d.DryRun && d.deployed() && d.repairable():
		// The release is stable, but some hosts need a repair. In a dry run, startRepair only plans.
		return d.startRepair(ctx)
	case other == nil && d.deployed():
		// The release is stable, so there is no rollout to plan.
		return nil
	case other != nil && idOf(*other) != d.id:
		// The deploy of another release would have to be aborted.
		if err := d.planReplacement(ctx, *other); err != nil {
			return err
		}
	}

	// Ask the agent only for a plan, even if the deploy itself is no dry run.
	const dryRun = true
	plan, err := d.requestRollout(ctx, dryRun)
	if err == nil && d.DryRun {
		d.ownRollout = &plan
	}
	return err
}

// announce records the release as the newest request, so that earlier deploys give way. It also
// protects the key, so that only rollouts can change it.
func (d *deploy) announce(ctx context.Context) error {
	return d.withClient(ctx, func(c *Client) error {
		_, err := call[api.Done](ctx, c, api.CommandDeployAnnounce, api.DeployAnnounceRequest{
			Service: d.Service,
			Release: d.id.Tag,
			Files:   d.id.Files,
			Repairs: true,
		})
		if err == nil && !d.status.Protected {
			_, err = c.KVProtect(ctx, api.KVProtectRequest{Key: d.key})
		}
		return err
	})
}

// requestOnce asks the agent to start the rollout of the release, or with dryRun to plan it.
func (d *deploy) requestOnce(ctx context.Context, dryRun bool) (r api.Rollout, err error) {
	req := api.RolloutStartRequest{
		Key:          d.key,
		Value:        d.value,
		Options:      d.options(),
		DryRun:       dryRun,
		SudoUser:     d.SudoUser,
		OutageWaited: new(d.outageWaited()),
	}
	req.Options.Repair = d.repair
	err = d.withClient(ctx, func(c *Client) (err error) {
		r, err = c.RolloutStart(ctx, req)
		return err
	})
	return r, err
}

// start starts the rollout of the release, and makes it that of this deploy.
func (d *deploy) start(ctx context.Context) error {
	const dryRun = false
	r, err := d.requestRollout(ctx, dryRun)
	if err != nil {
		return err
	}
	d.ownRollout = &r

	// A newer deploy that came during the start may have found nothing to abort, and nothing to do.
	// So this one aborts itself, and finish reports the result.
	if err := d.refresh(ctx); err == nil && d.overtaken() {
		_ = d.control(ctx, api.RolloutControlRequest{ID: r.ID, Action: api.RolloutAbort, AwaitMigrations: true})
	}
	return nil
}

// finish waits for the result of this deploy's rollout. A pause of the rollout is an error, with two
// exceptions. If the agent that drives the rollout is lost, this agent takes over. If the rollout
// needs an approval and AwaitApproval is set, finish keeps waiting.
func (d *deploy) finish(ctx context.Context) error {
	for {
		r, err := d.follow(ctx, api.Deploy{Rollout: *d.ownRollout, Release: d.id.Tag, Files: d.id.Files})
		d.ownRollout = &r
		if err != nil {
			return err
		}

		switch {
		case r.State == api.RolloutPromoted && len(failedHosts(r)) == 0:
			if err := d.verify(ctx); err != nil {
				return err
			}
			if outage.Outlasts(r) {
				return d.outageError(r, r.FailedShare)
			}
			return d.checkRestarted(r)
		case r.NoDriver:
			err := d.takeOver(ctx, r)
			if err == nil {
				continue
			}
			if again := d.awaitRetry(ctx); !again {
				return fmt.Errorf("the deploy of %s has lost its coordinator %s, and this agent cannot take over: %w",
					d.id, r.Driver, err)
			}
		case r.NeedsApproval && d.AwaitApproval:
			d.note("%v", d.failure(r)) // the text says how to approve
			if !pause(ctx) {
				return fmt.Errorf("%w: %w", ctx.Err(), d.failure(r))
			}
		default:
			// The rollout has not succeeded. A newer deploy may have aborted it, but would not have
			// done so during a migration.
			if err := d.refresh(ctx); err == nil && d.overtaken() && !migrates(r) {
				return d.overtakenError()
			}
			return d.failure(r)
		}
	}
}

// refresh reads d.status from the agent. After an error, the old status stays.
func (d *deploy) refresh(ctx context.Context) error {
	return d.withClient(ctx, func(c *Client) error {
		status, err := c.DeployStatus(ctx, d.Service)
		switch {
		case errors.Is(err, ErrUnsupported):
			return fmt.Errorf("%w: it runs Serf", err)
		case err == nil:
			d.status = status
		}
		return err
	})
}

func (d *deploy) control(ctx context.Context, req api.RolloutControlRequest) error {
	req.Key = d.key
	return d.withClient(ctx, func(c *Client) error {
		_, err := c.RolloutControl(ctx, req)
		return err
	})
}

// follow reports the progress of a deploy until it has ended or is paused. It returns the last known
// state, also with an error.
func (d *deploy) follow(ctx context.Context, followed api.Deploy) (api.Rollout, error) {
	_, err := FollowRollout(ctx, d.cfg, followed.ID, func(r api.Rollout) {
		followed.Rollout = r
		if d.Progress != nil {
			d.Progress(followed)
		}
		d.noteFirstHost(ctx, r)
	})
	return followed.Rollout, err
}

// withClient calls f with a connection to the agent. It connects again if the last connection is closed,
// because the agent may have restarted during a rollout.
func (d *deploy) withClient(ctx context.Context, f func(*Client) error) (err error) {
	if d.client == nil || d.client.Err() != nil {
		if d.client, err = Dial(ctx, d.cfg); err != nil {
			return fmt.Errorf("cannot connect to the agent: %w", err)
		}
	}
	return f(d.client)
}

// note passes a text to Note, unless it has done so before.
func (d *deploy) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if d.Note != nil && !slices.Contains(d.noted, text) {
		d.noted = append(d.noted, text)
		d.Note(text)
	}
}

// awaitRetry uses up one retry, and pauses before it. It reports false if none is left, or ctx has ended.
func (d *deploy) awaitRetry(ctx context.Context) bool {
	d.retries++
	return d.retries <= deployRetries && pause(ctx)
}

// pause waits for deployPoll. It reports false if ctx ends first.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(deployPoll):
		return true
	case <-ctx.Done():
		return false
	}
}
