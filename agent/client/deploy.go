package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/phrase"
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
}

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
}

// ErrNeedsApproval is in the error of a deploy that has passed so far, and waits for a resume.
var ErrNeedsApproval = errors.New("waits for approval")

var errNoService = errors.New("the name of the service is empty")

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
		return errors.New("files require the deploy key; 'gossip service keygen' writes one")
	case r.Undo:
		return nil
	case r.Options.Restart:
		_, err := r.options().Complete()
		return err
	case r.Release == "latest":
		return errors.New(`"latest" is no release: hosts would run different images, and a rollback would change nothing; ` +
			"use a tag that never changes, such as a version or a commit ID")
	}
	_, err := r.options().Complete()
	return cmp.Or(api.CheckRelease(r.Release), err)
}

func (r DeployRequest) options() api.RolloutOptions {
	o := r.Options
	o.Service = r.Service
	o.Deploy = true
	o.Repair = false
	return o
}

// DeployStatus returns the release of a service, what its hosts run, and its last deploys.
func (c *Client) DeployStatus(ctx context.Context, service string) (api.DeployStatus, error) {
	resp, err := call[api.DeployStatusResponse](ctx, c, api.CommandDeployStatus, api.DeployStatusRequest{Service: service})
	if err != nil || service == "" || len(resp.Services) == 0 {
		return api.DeployStatus{}, cmp.Or(err, errNoService)
	}
	return resp.Services[0], nil
}

// DeployList is DeployStatus for each service that has a release, sorted by name.
func (c *Client) DeployList(ctx context.Context) ([]api.DeployStatus, error) {
	resp, err := call[api.DeployStatusResponse](ctx, c, api.CommandDeployStatus, api.DeployStatusRequest{})
	return resp.Services, err
}

// DeployRetire deletes the release of a service. It refuses while hosts have the service.
func (c *Client) DeployRetire(ctx context.Context, service string) error {
	_, err := call[api.Done](ctx, c, api.CommandDeployRetire, api.DeployRetireRequest{Service: service})
	return err
}

// Deploy does what "gossip deploy" does. Except in a dry run, the error is nil only if each host that
// is up and not in maintenance runs the release, and passes its checks. Of several calls for a service,
// the last one wins. A rollout continues when ctx ends. If the cluster is at its limit of rollouts,
// Deploy waits up to Options.Timeout for its start.
func Deploy(ctx context.Context, cfg Config, req DeployRequest) (DeployResult, error) {
	d := &deploy{DeployRequest: req, cfg: cfg, key: api.DeployKey(req.Service)}
	err := req.Check()
	d.id.Tag = req.Release
	if err == nil {
		d.content, err = req.read()
	}
	if err == nil {
		err = d.run(ctx)
	}
	var log *api.DeployLog
	if err != nil && d.own != nil && ctx.Err() == nil {
		log = d.log(ctx)
	}
	if d.client != nil {
		_ = d.client.Close()
	}
	return DeployResult{req.Service, d.id.Tag, d.id.Files, d.changes, d.previous, d.own, append([]api.DeployHost{}, d.status.Hosts...), log}, err
}

const (
	deployPoll = 500 * time.Millisecond
	// deployRetries is how often a step is repeated that another deploy may have come before.
	deployRetries = 5
)

// deploy is one call of Deploy.
type deploy struct {
	DeployRequest
	content
	forged   bool // the stable value claims to be the release, without its signature
	changes  []FileChange
	cfg      Config
	client   *Client
	key      string
	previous string
	status   api.DeployStatus // the latest
	own      *api.Rollout     // whose result is that of this deploy
	repair   bool
	retries  int
	queued   time.Time // since when it waits for other rollouts
	noted    []string

	askedForActions, notedActions bool
}

func (d *deploy) run(ctx context.Context) error {
	if err := d.awaitHosts(ctx); err != nil {
		return err
	}
	d.previous = d.status.Release
	if other := d.status.Unfinished(); d.repeats(other) {
		d.adopt(ctx, *other)
		return d.finish(ctx)
	}
	if d.Undo {
		return d.undo(ctx)
	}
	if d.Options.Restart {
		return d.restart(ctx)
	}
	if err := d.compareFiles(ctx); err != nil {
		return err
	}
	if err := d.plan(ctx); err != nil || d.DryRun {
		return err
	}
	if err := d.announce(ctx); err != nil {
		return err
	}
	for d.own == nil {
		if err := d.refresh(ctx); err != nil {
			return err
		}
		var err error
		switch other := d.status.Unfinished(); {
		case d.overtaken():
			return d.overtakenError()
		case other == nil && d.deployed():
			d.awaitObservations(ctx)
			return d.verify(ctx)
		case other == nil:
			err = d.start(ctx)
		case other.Release == "" && d.retry(ctx): // a value can arrive after its plan
		case idOf(*other) != d.id || other.State == api.RolloutRollingBack:
			err = d.replace(ctx, *other)
		case other.NoDriver: // it may be rolling back, which shows afterwards
			err = d.takeOver(ctx, other.Rollout)
		default:
			d.adopt(ctx, *other)
		}
		if _, refused := errors.AsType[*RemoteError](err); err != nil && (!refused || !d.retry(ctx)) {
			return err
		}
	}
	return d.finish(ctx)
}

func (d *deploy) awaitHosts(ctx context.Context) error {
	for until := time.Now().Add(d.AwaitHosts); ; {
		err := d.refresh(ctx)
		switch included := slices.DeleteFunc(slices.Clone(d.status.Hosts), func(h api.DeployHost) bool { return h.State.LeftOut() }); {
		case err != nil || d.Undo:
		case d.status.Refusal != "":
			err = errors.New(d.status.Refusal)
		case len(included) < d.MinHosts:
			err = fmt.Errorf("only %d of %d hosts have the service %s", len(included), d.MinHosts, d.Service)
		}
		if err == nil || errors.Is(err, ErrUnsupported) || errors.Is(err, ErrAuth) || !time.Now().Before(until) {
			return err
		}
		d.note("waiting, because %v", err)
		if !pause(ctx) {
			return err
		}
	}
}

// plan returns each refusal that it can before anything is changed.
func (d *deploy) plan(ctx context.Context) error {
	other := d.status.Unfinished()
	switch {
	case d.DryRun && d.deployed() && d.repairable():
		return d.startRepair(ctx)
	case other == nil && d.deployed():
		return nil
	case other != nil && idOf(*other) != d.id:
		if err := d.mayReplace(ctx, *other); err != nil {
			return err
		}
		if d.DryRun {
			d.note("the deploy of %s has not ended, and would be aborted", idOf(*other))
		}
	}
	plan, err := d.request(ctx, true)
	if err == nil && d.DryRun {
		d.own = &plan
	}
	return err
}

func (d *deploy) announce(ctx context.Context) error {
	return d.with(ctx, func(c *Client) error {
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

func (d *deploy) requestOnce(ctx context.Context, dryRun bool) (r api.Rollout, err error) {
	req := api.RolloutStartRequest{
		Key:      d.key,
		Value:    d.value,
		Options:  d.options(),
		DryRun:   dryRun,
		SudoUser: d.SudoUser,
	}
	req.Options.Repair = d.repair
	err = d.with(ctx, func(c *Client) (err error) {
		r, err = c.RolloutStart(ctx, req)
		return err
	})
	return r, err
}

func (d *deploy) start(ctx context.Context) error {
	r, err := d.request(ctx, false)
	if err != nil {
		return err
	}
	// A newer deploy that came during the start may have found nothing to abort, and nothing to do.
	d.own = &r
	if d.refresh(ctx) == nil && d.overtaken() {
		_ = d.control(ctx, api.RolloutControlRequest{ID: r.ID, Action: api.RolloutAbort}) // finish reports the result
	}
	return nil
}

func (d *deploy) undo(ctx context.Context) error {
	if len(d.status.Deploys) == 0 {
		return fmt.Errorf("no deploy of %s is known, so there is nothing to undo", d.Service)
	}
	err := d.with(ctx, func(c *Client) error {
		r, err := c.RolloutUndo(ctx, api.RolloutUndoRequest{
			Key:      d.key,
			ID:       d.UndoID,
			Force:    d.Options.Force,
			DryRun:   d.DryRun,
			SudoUser: d.SudoUser,
		})
		if err != nil {
			return err
		}
		d.own = &r
		d.id, err = d.releaseOf(ctx, c, r)
		return err
	})
	if err != nil || d.DryRun {
		return err
	}
	return d.finish(ctx)
}

// releaseOf returns the candidate of an undo. A dry run has none, but the rollout that it undoes has it.
func (d *deploy) releaseOf(ctx context.Context, c *Client, undo api.Rollout) (bundle.ID, error) {
	r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: cmp.Or(undo.ID, undo.Undoes), Values: true})
	switch {
	case err != nil || r.Values == nil:
		return bundle.ID{}, err
	case undo.ID == "":
		return bundle.IDOf(r.Values.Stable), nil
	}
	return bundle.IDOf(r.Values.Candidate), nil
}

// mayReplace returns why the deploy of another release must be left alone.
func (d *deploy) mayReplace(ctx context.Context, other api.Deploy) error {
	if d.Options.Force {
		return nil
	}
	if other.Undoes != "" && other.State != api.RolloutRollingBack {
		return fmt.Errorf("an undo to %s has not ended; wait for it, or use -force to abort it", idOf(other))
	}
	if other.Code == protocol.WaitMigration {
		return fmt.Errorf("the paused deploy of %s may still run a migration; "+
			"finish it with 'gossip rollout resume %s', or use -force to stop it", idOf(other), other.ID)
	}
	if len(other.Repaired) > 0 && !other.NeedsApproval && !other.NoDriver {
		return fmt.Errorf("the paused deploy of %s has repaired %s, and its rollback would bring the fault back; "+
			"to avoid that, repair each failed host or stop its agent, run 'gossip rollout resume %s', and deploy again; "+
			"or use -force to abort it", idOf(other), phrase.Some(other.Repaired), other.ID)
	}
	return d.with(ctx, func(c *Client) error {
		r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: other.ID})
		return cmp.Or(err, d.uncleanRollback(idOf(other), r))
	})
}

// replace returns when another deploy has ended, or has lost its driver.
func (d *deploy) replace(ctx context.Context, other api.Deploy) error {
	if other.State == api.RolloutRollingBack {
		d.note("waiting for the rollback of %s", idOf(other))
	} else {
		if err := d.mayReplace(ctx, other); err != nil {
			return err
		}
		d.note("aborting the deploy of %s, which has not ended", idOf(other))
		if err := d.control(ctx, api.RolloutControlRequest{ID: other.ID, Action: api.RolloutAbort}); err != nil {
			return err
		}
	}
	r, err := d.follow(ctx, other)
	switch {
	case err != nil:
		return err
	case !d.Options.Force:
		err = d.uncleanRollback(idOf(other), r)
	}
	if err == nil && !r.State.Ended() && !d.retry(ctx) {
		err = fmt.Errorf("%s was not deployed, because the rollback of %s is paused: %s", d.id, idOf(other), r.Reason)
	}
	return err
}

// adopt makes the rollout of an earlier call the own one. If that is paused, the cause may have ended.
func (d *deploy) adopt(ctx context.Context, other api.Deploy) {
	d.id = idOf(other)
	d.own = &other.Rollout
	d.note("the deploy of %s has not ended; following it", d.id)
	if other.State != api.RolloutPaused || other.NeedsApproval {
		return
	}
	// After a refusal, finish reports the pause.
	if d.control(ctx, api.RolloutControlRequest{ID: other.ID, Action: api.RolloutRetry}) == nil {
		d.note("testing the cause of its pause again")
	}
}

// repeats reports whether a paused rollout is the undo or the restart that this call asks for.
func (d *deploy) repeats(other *api.Deploy) bool {
	if other == nil || other.State != api.RolloutPaused || d.DryRun || d.Options.Force {
		return false
	}
	return d.Options.Restart && other.Options.Restart || d.Undo && other.Undoes != "" && (d.UndoID == "" || d.UndoID == other.Undoes)
}

// takeOver makes this agent the driver. With the revision, it cannot approve a wave that has just ended.
func (d *deploy) takeOver(ctx context.Context, r api.Rollout) error {
	d.note("the driver %s is lost; taking over", r.Driver)
	return d.control(ctx, api.RolloutControlRequest{ID: r.ID, Action: api.RolloutResume, Revision: r.Revision})
}

// finish waits for the result of the own rollout.
func (d *deploy) finish(ctx context.Context) error {
	for {
		r, err := d.follow(ctx, api.Deploy{Rollout: *d.own, Release: d.id.Tag, Files: d.id.Files})
		d.own = &r
		switch {
		case err != nil:
			return err
		case r.State == api.RolloutPromoted && len(failedHosts(r)) == 0:
			return d.verify(ctx)
		case r.NoDriver:
			if err := d.takeOver(ctx, r); err != nil && !d.retry(ctx) {
				return fmt.Errorf("the deploy of %s has lost its driver %s, and this agent cannot take over: %w", d.id, r.Driver, err)
			}
		case r.NeedsApproval && d.AwaitApproval:
			d.note("%v", d.failure(r))
			if !pause(ctx) {
				return fmt.Errorf("%w: %w", ctx.Err(), d.failure(r))
			}
		case d.refresh(ctx) == nil && d.overtaken():
			return d.overtakenError()
		default:
			return d.failure(r)
		}
	}
}

// verify waits until the hosts run the stable release. A rollout is promoted without hosts that were
// critical before, or that have just joined.
func (d *deploy) verify(ctx context.Context) error {
	limit := d.timeout()
	for until := time.Now().Add(limit); ; {
		err := d.refresh(ctx)
		if err == nil {
			if other := d.status.Unfinished(); d.overtaken() || d.stable() != d.id || other != nil && idOf(*other) != d.id {
				return d.overtakenError()
			}
			err = d.status.Complete()
			if err == nil && d.own == nil && time.Now().Before(until) {
				err = d.starting()
			}
			if err == nil && !d.repairable() { // a host with drift is ready, too
				d.noteResult()
				return nil
			}
			if crashing := d.stillCrashing(); crashing != nil {
				return crashing
			}
			// A host that installs may yet fail, and then belongs to the repair.
			installing := slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool {
				return h.State == api.HostInstalling
			})
			if d.repairable() && (!installing || !time.Now().Before(until)) {
				if err = d.startRepair(ctx); err == nil {
					return d.finish(ctx)
				} else if !d.retry(ctx) {
					return err
				}
			}
		}
		if errors.Is(err, ErrAuth) || !time.Now().Before(until) {
			return err
		}
		d.note("waiting up to %v, because %v", limit, err)
		if !pause(ctx) {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// overtaken reports whether another release was announced after this one.
func (d *deploy) overtaken() bool {
	return !d.Undo && !d.Options.Restart && d.status.Requested != "" && d.requested() != d.id
}

func (d *deploy) refresh(ctx context.Context) error {
	return d.with(ctx, func(c *Client) error {
		status, err := c.DeployStatus(ctx, d.Service)
		switch {
		case errors.Is(err, ErrUnsupported):
			return fmt.Errorf("%w: it runs Serf or an earlier release of gossip; upgrade it, or use 'gossip rollout start'", err)
		case err == nil:
			d.status = status
		}
		return err
	})
}

func (d *deploy) control(ctx context.Context, req api.RolloutControlRequest) error {
	req.Key = d.key
	return d.with(ctx, func(c *Client) error {
		_, err := c.RolloutControl(ctx, req)
		return err
	})
}

// follow returns the last known state, also with an error.
func (d *deploy) follow(ctx context.Context, one api.Deploy) (api.Rollout, error) {
	_, err := FollowRollout(ctx, d.cfg, one.ID, func(r api.Rollout) {
		one.Rollout = r
		if d.Progress != nil {
			d.Progress(one)
		}
		d.noteFirstHost(ctx, r)
	})
	return one.Rollout, err
}

// with connects unless the connection is open. The agent may have restarted during a rollout.
func (d *deploy) with(ctx context.Context, f func(*Client) error) (err error) {
	if d.client == nil || d.client.Err() != nil {
		if d.client, err = Dial(ctx, d.cfg); err != nil {
			return fmt.Errorf("cannot connect to the agent: %w", err)
		}
	}
	return f(d.client)
}

// note passes on each text once.
func (d *deploy) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); d.Note != nil && !slices.Contains(d.noted, text) {
		d.noted = append(d.noted, text)
		d.Note(text)
	}
}

func (d *deploy) retry(ctx context.Context) bool {
	d.retries++
	return d.retries <= deployRetries && pause(ctx)
}

func pause(ctx context.Context) bool {
	select {
	case <-time.After(deployPoll):
		return true
	case <-ctx.Done():
		return false
	}
}
