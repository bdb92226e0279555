// Package apply updates one load balancer. If a step fails, the load balancer keeps, or gets back,
// its last working configuration.
//
//	step                                              if it fails
//	1. render the files                               keep the old files
//	2. write temporary files beside them              keep the old files
//	3. check the temporary files                      keep the old files
//	4. rename them                                    restore the old files
//	5. check the complete configuration               restore the old files
//	6. change servers with the Runtime API            reload
//	7. reload, if necessary, and verify the result    restore the old files
//	8. save the record
//
// The record identifies the files that the load balancer has loaded, and the process that loaded
// them. So the next pass repeats a reload that failed or was interrupted, and detects a restart or
// reload by another program. If a load balancer can only be restarted and the restart fails, it is
// started with the old files. If the disk hangs for a second, step 6 runs ahead of the files, so
// that HAProxy keeps no dead server (disk.go). That change does not count as applied, because a
// restart of HAProxy would undo it.
package apply

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/atomicfile"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// Stage is a step of a pass that can fail.
type Stage string

// Stages.
const (
	StageState   Stage = "state"
	StageRender  Stage = "render"
	StageCheck   Stage = "check"
	StageWrite   Stage = "write"
	StageRead    Stage = "read"
	StageRuntime Stage = "runtime"
	StageReload  Stage = "reload"
	StageVerify  Stage = "verify"
)

// Error is a failed pass. The load balancer keeps its last working configuration.
type Error struct {
	Target string // KIND/NAME
	Stage  Stage
	Err    error
}

func (e *Error) Error() string { return fmt.Sprintf("target %s: %s: %v", e.Target, e.Stage, e.Err) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Store keeps state across restarts; record.Store implements it.
type Store interface {
	Target(id string) (record.Applied, error)
	SaveTarget(id string, t record.Applied) error
	Fallback(id string) ([][]byte, error)
	SaveFallback(id string, files [][]byte) error
}

// Updater updates a load balancer and its files. Its methods must not run at the same time.
type Updater struct {
	cfg     config.Target
	adapter adapter.Adapter
	store   Store
	now     func() time.Time
	// restored means that the last reload failed, and that the old files are back.
	restored bool
	// running is the hash of the structure that the load balancer has loaded; empty if unknown.
	running  string
	slowDisk func(time.Duration, RuntimeUpdate) // may be nil
	// recheck enables checks of unchanged files. accepted means that the last check has passed.
	recheck, accepted bool
}

// New returns the updater of a target.
func New(cfg config.Target, a adapter.Adapter, store Store) *Updater {
	return &Updater{cfg: cfg, adapter: a, store: store, now: time.Now}
}

// ID returns KIND/NAME.
func (t *Updater) ID() string { return t.cfg.ID() }

// Config returns the configuration of the target.
func (t *Updater) Config() config.Target { return t.cfg }

// Traits returns the traits of the adapter.
func (t *Updater) Traits() adapter.Traits { return t.adapter.Traits() }

// Lint returns advice of the adapter, warnings of the last check, and obstacles to writing the
// files.
func (t *Updater) Lint() []string {
	advice := t.adapter.Lint()
	if a, ok := t.adapter.(interface{ Warnings() []string }); ok {
		advice = append(advice, a.Warnings()...)
	}
	for _, f := range t.cfg.Files {
		if err := atomicfile.Obstacle(f.Dest, options(f)); err != nil {
			advice = append(advice, err.Error())
		}
	}
	return advice
}

// Read returns the current state of the load balancer.
func (t *Updater) Read(ctx context.Context) (adapter.Actual, error) { return t.adapter.Read(ctx) }

// Plan returns what Apply would do. It changes and checks nothing.
func (t *Updater) Plan(ctx context.Context, pools adapter.Pools) (Result, error) {
	p, err := t.begin(ctx, pools)
	if err != nil {
		return Result{}, err
	}
	traits := t.adapter.Traits()
	p.res.Wrote = p.write
	if p.readErr == nil && traits.Runtime {
		plan := t.adapter.Plan(pools, p.actual)
		for _, c := range plan.Commands {
			p.res.Commands = append(p.res.Commands, Done{Command: c})
		}
		p.res.Reason = plan.Reload
	}
	if need := p.needsLoad(); need.Due() {
		p.res.Reason = need.Text
	}
	if !traits.Reloads {
		p.res.Reason = ""
	}
	p.res.Reloaded = p.res.Reason != ""
	return p.res, nil
}

// Permission is called before each reload. If the reload is allowed, it returns a function to call
// with the result of the reload. If the reload is postponed, the error is a *reload.WaitError.
type Permission func(ctx context.Context, why Need) (done func(error), err error)

// Result describes what a pass did, or what it would do.
type Result struct {
	Old, New [][]byte // content of the files before and after; nil in Old if the file did not exist
	Wrote    bool
	Commands []Done
	Reloaded bool
	Reason   string // for the reload
	Took     time.Duration
	// Waits is the reason why a reload was postponed; empty if it was not.
	Waits string
	// Again is when to run another pass without a change; zero if not needed.
	Again time.Time
	// Actual is the last state of the load balancer, if Seen.
	Actual adapter.Actual
	Seen   bool
	// Unseen is the error of reading the load balancer at the start; empty if that succeeded.
	Unseen     string
	Remains    []string // changes that are not possible yet
	RolledBack bool     // the old files were restored
	Hash       string   // of the desired files
}

// Idle reports whether there was nothing to do.
func (r Result) Idle() bool { return !r.Wrote && len(r.Commands) == 0 && !r.Reloaded }

// Done is a command that was sent.
type Done struct {
	adapter.Command
	Err error
}

// pass is one run of Apply or Plan.
type pass struct {
	t        *Updater
	pools    adapter.Pools
	rec      record.Applied
	rendered adapter.Rendered
	old      [][]byte
	write    bool // the files differ
	actual   adapter.Actual
	readErr  error
	loaded   loaded
	unsaved  bool          // rec was changed and not saved
	waited   time.Duration // for the disk
	res      Result
}

// loaded identifies, by hashes, what the running process has loaded; empty if unknown.
type loaded struct{ bytes, structure string }

func (t *Updater) begin(ctx context.Context, pools adapter.Pools) (*pass, error) {
	p := &pass{t: t, pools: pools}
	err := p.onDisk(p.load)
	if err != nil {
		return nil, err
	}
	if a, ok := t.adapter.(adapter.Adopter); ok && (len(p.rec.Written) == 0 || p.foreign()) {
		a.Adopt(ctx, asText(p.old), p.pools)
	}
	if p.rendered, err = t.adapter.Render(p.pools); err != nil {
		return nil, t.fail(StageRender, err)
	}
	p.res.Hash = hashAll(p.rendered.Files)
	p.write = missing(p.old) || hashAll(p.old) != p.res.Hash
	p.res.Old = p.old
	p.res.New = p.rendered.Files
	p.look(ctx)
	if p.readErr != nil {
		p.res.Unseen = p.readErr.Error()
	}
	p.loaded = p.known()
	t.running = p.loaded.structure
	if p.foreign() {
		t.running = ""
	}
	return p, nil
}

// load reads the record and the files.
func (p *pass) load() (err error) {
	if p.rec, err = p.t.store.Target(p.t.ID()); err != nil {
		return p.t.fail(StageState, err)
	}
	if p.old, err = p.t.read(); err != nil {
		return p.t.fail(StageWrite, err)
	}
	return nil
}

// look reads the state of the load balancer.
func (p *pass) look(ctx context.Context) {
	p.actual, p.readErr = p.t.adapter.Read(ctx)
	p.res.Seen = p.readErr == nil
	if p.res.Seen {
		p.res.Actual = p.actual
	}
}

// known returns what the running process has loaded.
func (p *pass) known() loaded {
	rec := p.rec
	switch {
	case p.readErr == nil && p.actual.Instance != rec.Instance:
		// The process is new. If it started after the files were written, it has loaded them.
		later := rec.SeenAfterWrite
		if !p.actual.Started.IsZero() {
			later = !rec.WroteAt.IsZero() && p.actual.Started.After(rec.WroteAt)
		}
		if p.actual.Instance == "" || !later ||
			len(rec.Written) != 1 || hashAll(p.old) != rec.Written[0] {
			return loaded{}
		}
		return loaded{bytes: rec.Written[0], structure: rec.Structure}
	case errors.Is(p.readErr, reload.ErrNotRunning):
		return loaded{}
	default: // the same process
		return loaded{bytes: rec.Loaded, structure: rec.LoadedStructure}
	}
}

func (p *pass) structure() string { return hashText(p.rendered.Structure) }

// Apply makes one pass. If permission is nil, it only writes the files. Once it has replaced files,
// it completes the pass even if ctx ends. The error is an *Error.
func (t *Updater) Apply(ctx context.Context, pools adapter.Pools, permission Permission) (Result, error) {
	start := t.now()
	p, err := t.begin(ctx, pools)
	if err != nil {
		return Result{}, err
	}
	if t.restored && p.write && permission != nil {
		err = p.retry(ctx, permission)
	} else {
		err = p.run(ctx, permission)
	}
	if p.unsaved {
		err = errors.Join(err, p.save())
	}
	if t.recheck && !t.accepted && !p.write {
		err = errors.Join(p.checkUnchanged(ctx), err)
	}
	p.res.Took = t.now().Sub(start)
	return p.res, err
}

func (p *pass) run(ctx context.Context, permission Permission) error {
	if p.write {
		if err := p.install(ctx); err != nil {
			return p.withoutFile(ctx, permission, err)
		}
		p.res.Wrote = true
		ctx = context.WithoutCancel(ctx)
	}
	if err := ctx.Err(); err != nil {
		return p.t.fail(StageRead, err)
	}
	if !p.write || !p.serversOnly() { // the next pass checks this after a change of servers
		if err := p.t.outdated(); err != nil {
			return err
		}
	}
	traits := p.t.adapter.Traits()
	if permission == nil && (traits.Reloads || traits.Runtime) {
		return nil
	}
	return p.converge(ctx, permission)
}

// converge updates the running load balancer to match the files.
func (p *pass) converge(ctx context.Context, permission Permission) error {
	traits := p.t.adapter.Traits()
	if errors.Is(p.readErr, reload.ErrNotRunning) && traits.Runtime {
		return p.t.fail(StageRead, p.readErr) // HAProxy loads the files when it starts
	}
	need := p.needsLoad()
	var trouble error
	if traits.Runtime && p.readErr == nil {
		plan, err := p.applyPlans(ctx)
		switch {
		case err != nil:
			trouble = p.t.fail(StageRuntime, err)
			need = Need{Reason: Refused, Text: "the Runtime API refused a change"}
			if p.res.Wrote && traits.Reloads {
				trouble = errors.Join(trouble, p.keepFallback())
				p.unsaved = true
			}
		case !need.Due():
			need = planned(plan)
			if need.Due() && p.res.Wrote {
				trouble = p.keepFallback()
				p.unsaved = true
			}
		}
	}
	if need.Due() && traits.Reloads {
		if err := p.reload(ctx, permission, need); err != nil {
			var deferred *reload.WaitError
			if errors.As(err, &deferred) {
				p.res.Waits = deferred.Why
				p.res.Again = deferred.Again
				return trouble
			}
			return errors.Join(trouble, err)
		}
		trouble = nil
	} else if need.Due() && traits.Runtime {
		return errors.Join(trouble, p.t.fail(StageReload, fmt.Errorf("a reload is required because %s; add a reload block", need.Text)))
	}
	if trouble == nil && traits.Runtime && p.readErr != nil {
		trouble = p.t.fail(StageRead, p.readErr)
	}
	if trouble != nil {
		return trouble
	}
	return p.verified()
}

// maxPlans limits the plans in a pass. Each plan starts from the state after the previous one,
// because some changes take several steps.
const maxPlans = 10

// applyPlans applies plans until there is nothing left to do. A plan that repeats is tried once
// more. It returns the last plan.
func (p *pass) applyPlans(ctx context.Context) (adapter.Plan, error) {
	var err error
	last := ""
	repeated := 0
	for range maxPlans {
		plan := p.t.adapter.Plan(p.pools, p.actual)
		p.remains(plan)
		if len(plan.Commands) == 0 {
			return plan, nil
		}
		if text := texts(plan.Commands); text != last {
			last = text
			repeated = 0
		} else if repeated++; repeated > 1 {
			break
		}
		err = p.t.adapter.Apply(ctx, plan.Commands, func(c adapter.Command, err error) {
			p.res.Commands = append(p.res.Commands, Done{c, err})
		})
		p.look(ctx)
		if p.readErr != nil {
			return adapter.Plan{}, p.readErr
		}
	}
	if err == nil {
		err = fmt.Errorf("commands succeed but have no effect: %s", last)
	}
	return adapter.Plan{}, err
}

func texts(commands []adapter.Command) string {
	var all []string
	for _, c := range commands {
		all = append(all, c.Text)
	}
	return strings.Join(all, "; ")
}

func (p *pass) remains(plan adapter.Plan) {
	p.res.Remains = plan.Remains
	p.res.Again = time.Time{}
	if plan.Again > 0 {
		p.res.Again = p.t.now().Add(plan.Again)
	}
}

// verified records that the load balancer has loaded the files.
func (p *pass) verified() error {
	want := p.rec
	want.Loaded, want.LoadedStructure = p.res.Hash, p.structure()
	want.Fallback, p.t.restored, p.t.running = false, false, p.structure()
	want.Services = p.t.cfg.Services
	if p.readErr == nil {
		want.Instance = p.actual.Instance
		want.SeenAfterWrite = p.actual.Instance != ""
	}
	if len(want.Written) != 1 || want.Written[0] != p.res.Hash { // written by a process that was killed
		want.Written, want.Structure, want.WroteAt = []string{p.res.Hash}, p.structure(), p.t.now()
	}
	if want.Equal(p.rec) {
		return nil
	}
	p.rec = want
	return p.save()
}

func (p *pass) save() error {
	p.unsaved = false
	if err := p.onDisk(func() error { return p.t.store.SaveTarget(p.t.ID(), p.rec) }); err != nil {
		return p.t.fail(StageState, err)
	}
	return nil
}

func (t *Updater) fail(stage Stage, err error) error {
	return &Error{Target: t.ID(), Stage: stage, Err: err}
}

func hashText(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// hashAll identifies the content of files, and which of them exist.
func hashAll(files [][]byte) string {
	h := sha256.New()
	for _, data := range files {
		size := int64(len(data))
		if data == nil {
			size = -1
		}
		_ = binary.Write(h, binary.BigEndian, size)
		_, _ = h.Write(data)
	}
	return hex.EncodeToString(h.Sum(nil))
}
