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
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// pass is one run of Apply or Plan.
type pass struct {
	updater     *Updater
	pools       adapter.Pools
	changesOnly bool           // see ApplyChanges
	record      record.Applied // working copy of the target's record
	rendered    adapter.Rendered
	old         [][]byte       // the files at the start of the pass; nil for a missing file
	oldHash     string         // of old
	filesDiffer bool           // the rendered files differ from the old ones
	actual      adapter.Actual // result of the last read of the load balancer
	readErr     error          // error of that read
	loaded      loaded
	unsaved     bool          // record was changed and not saved
	waited      time.Duration // for the disk
	result      Result
}

// loaded identifies, by hashes, what the running process has loaded; empty if unknown.
type loaded struct{ bytes, structure string }

// recall lets the adapter read its memory again before the first pass. After a reload, a pass with
// the earlier configuration may have saved it since the adapter was created.
func (t *Updater) recall() error {
	a, remembers := t.adapter.(interface{ Recall() error })
	if t.recalled || !remembers {
		return nil
	}
	err := a.Recall()
	t.recalled = err == nil
	return err
}

// begin starts a pass. It reads the record, the files and the running load balancer, and renders
// the new files. It does not install them.
func (p *pass) begin(ctx context.Context) error {
	t := p.updater
	// recall uses the adapter, but no change runs ahead of the file before the first pass has read it.
	if err := p.onDisk(t.recall); err != nil {
		return t.fail(StageState, err)
	}

	err := p.onDisk(p.load)
	if err != nil {
		return err
	}

	// Some adapters take over data from files that gossip-lbsync has no record of.
	adopter, canAdopt := t.adapter.(adapter.Adopter)
	if canAdopt && (len(p.record.Written) == 0 || p.hasForeignFile()) {
		adopter.Adopt(ctx, asText(p.old), p.pools)
	}
	if p.rendered, err = t.adapter.Render(p.pools); err != nil {
		return t.fail(StageRender, err)
	}

	p.result.Hash = hashAll(p.rendered.Files)
	p.filesDiffer = anyMissing(p.old) || p.oldHash != p.result.Hash
	p.result.Old = p.old
	p.result.New = p.rendered.Files

	p.readBalancer(ctx)
	if p.readErr != nil {
		p.result.Unseen = p.readErr.Error()
	}

	// Find out what the running process has loaded. The structure is the part of the files that
	// only a reload can change. It counts as unknown if another program has written a file.
	p.loaded = p.findLoaded()
	t.runningStructure = p.loaded.structure
	if p.hasForeignFile() {
		t.runningStructure = ""
	}
	return nil
}

// load reads the record and the files.
func (p *pass) load() (err error) {
	if p.record, err = p.updater.store.Target(p.updater.ID()); err != nil {
		return p.updater.fail(StageState, err)
	}
	if p.old, err = p.updater.read(); err != nil {
		return p.updater.fail(StageWrite, err)
	}
	p.oldHash = hashAll(p.old)
	return nil
}

// readBalancer reads the state of the load balancer.
func (p *pass) readBalancer(ctx context.Context) {
	if p.changesOnly {
		p.actual, p.readErr = p.updater.ReadPart(ctx, adapter.Part{Services: p.pools.Services.Unsteady()})
	} else {
		p.actual, p.readErr = p.updater.Read(ctx)
	}
	p.result.Seen = p.readErr == nil
	if p.result.Seen {
		p.result.Actual = p.actual
	}
}

// findLoaded returns what the running process has loaded, or the zero value if that is unknown.
func (p *pass) findLoaded() loaded {
	if errors.Is(p.readErr, reload.ErrNotRunning) {
		return loaded{}
	}

	// The record stays valid until another process is seen.
	rec := p.record
	newProcess := p.readErr == nil && p.actual.Instance != rec.Instance
	if !newProcess {
		return loaded{bytes: rec.Loaded, structure: rec.LoadedStructure}
	}

	// A new process has loaded the written files only if it started after the write.
	if p.actual.Instance == "" || !p.startedAfterWrite() {
		return loaded{}
	}

	// Written has more than one hash if it is uncertain which files were in place.
	filesAsWritten := len(rec.Written) == 1 && p.oldHash == rec.Written[0]
	if !filesAsWritten {
		return loaded{}
	}
	return loaded{bytes: rec.Written[0], structure: rec.Structure}
}

// startedAfterWrite reports whether a new process of the load balancer has certainly started after
// the files were written.
func (p *pass) startedAfterWrite() bool {
	if p.actual.Started.IsZero() {
		// Its start time is unknown. But if an earlier pass read the load balancer after the write,
		// that pass would have recorded this process, had it been running already.
		return p.record.SeenAfterWrite
	}
	return !p.record.WroteAt.IsZero() && p.actual.Started.After(p.record.WroteAt)
}

// structure returns the hash of those parts of the new files that only a reload can apply.
func (p *pass) structure() string { return hashText(p.rendered.Structure) }

func (p *pass) apply(ctx context.Context, permission Permission) (Result, error) {
	t := p.updater
	start := t.now()
	err := p.begin(ctx)
	if err != nil {
		return Result{}, err
	}

	retriesFailedReload := t.restored && p.filesDiffer && permission != nil
	if retriesFailedReload {
		err = p.retry(ctx, permission)
	} else {
		err = p.run(ctx, permission)
	}
	if p.unsaved {
		err = errors.Join(err, p.save())
	}

	// With recheck, unchanged files are checked, too, until a check succeeds. Changed files were
	// already checked for their installation.
	if t.recheck && !t.checkPassed && !p.filesDiffer {
		err = errors.Join(p.checkUnchanged(ctx), err)
	}

	p.result.Took = t.now().Sub(start)
	return p.result, err
}

// run installs the new files if they differ, and then updates the running load balancer.
func (p *pass) run(ctx context.Context, permission Permission) error {
	if p.filesDiffer {
		if err := p.install(ctx); err != nil {
			return err
		}
		p.result.Wrote = true
		ctx = context.WithoutCancel(ctx) // the files are replaced, so the pass must complete
	}
	if err := ctx.Err(); err != nil {
		return p.updater.fail(StageRead, err)
	}

	// A container that has mounted the file itself keeps the old content after a replacement. Look
	// for such containers, unless this pass has just written a file in which only servers differ.
	// The next pass then looks for them.
	changedOnlyServers := p.filesDiffer && p.serversOnly()
	if !changedOnlyServers {
		if err := p.updater.checkStaleMounts(); err != nil {
			return err
		}
	}

	// Without a permission function, the caller only asks for the files. A program that watches its
	// files needs nothing else, so its pass goes on to record them as loaded.
	traits := p.updater.adapter.Traits()
	if permission == nil && (traits.Reloads || traits.Runtime) {
		return nil
	}
	return p.converge(ctx, permission)
}

// converge updates the running load balancer to match the files: first with the Runtime API, and
// then by a reload if one is needed. A postponed reload is no error; it is reported in the result.
func (p *pass) converge(ctx context.Context, permission Permission) error {
	traits := p.updater.adapter.Traits()
	if errors.Is(p.readErr, reload.ErrNotRunning) && traits.Runtime {
		return p.updater.fail(StageRead, p.readErr) // HAProxy loads the files when it starts
	}

	need := p.needsLoad()
	var runtimeErr error
	if traits.Runtime && p.readErr == nil {
		need, runtimeErr = p.changeServers(ctx, traits, need)
	}

	switch {
	case need.Due() && traits.Reloads:
		err := p.reload(ctx, permission, need)
		if postponed, ok := errors.AsType[*reload.WaitError](err); ok {
			p.result.Waits = postponed.Why
			p.result.Again = postponed.Again
			return runtimeErr
		}
		if err != nil {
			return errors.Join(runtimeErr, err)
		}
		// The reload has also applied any change that failed at runtime, so runtimeErr is dropped.
	case need.Due() && traits.Runtime: // no way to reload is configured
		err := fmt.Errorf("a reload is required because %s; add a reload block", need.Text)
		return errors.Join(runtimeErr, p.updater.fail(StageReload, err))
	case runtimeErr != nil:
		return runtimeErr
	}

	// If the Runtime API could not be read, it is unknown whether the servers match the files.
	if traits.Runtime && p.readErr != nil {
		return p.updater.fail(StageRead, p.readErr)
	}
	return p.recordLoaded()
}

// changeServers updates the servers with the Runtime API. need is the reload that the files
// require. It returns the reload that is required afterwards, also if there is an error.
//
// A pass that expects no reload installs its files without saving the old ones. So if a reload
// turns out to be required, changeServers saves them as the fallback.
func (p *pass) changeServers(ctx context.Context, traits adapter.Traits, need Need) (Need, error) {
	plan, err := p.applyPlans(ctx)
	if err != nil {
		err = p.updater.fail(StageRuntime, err)
		if p.result.Wrote && traits.Reloads {
			err = errors.Join(err, p.keepFallback())
			p.unsaved = true
		}
		return Need{Reason: Refused, Text: "the Runtime API refused a change"}, err
	}
	if need.Due() {
		return need, nil
	}

	need = needOfPlan(plan)
	if need.Due() && p.result.Wrote {
		err = p.keepFallback()
		p.unsaved = true
	}
	return need, err
}

// maxPlans limits the plans in a pass. Each plan starts from the state after the previous one,
// because some changes take several steps.
const maxPlans = 10

// applyPlans plans and sends commands until there is nothing left to do, and returns the last plan.
// A failed command does not end it, because each plan starts from the actual state. If the same
// plan comes up again, it is tried once more before applyPlans gives up.
func (p *pass) applyPlans(ctx context.Context) (adapter.Plan, error) {
	var lastCommands string // of the last plan that was sent
	var lastErr error       // from sending them
	timesSent := 0          // how often in a row they were sent
	for range maxPlans {
		plan := p.updater.adapter.Plan(p.pools, p.actual)
		p.reportRemains(plan)
		if len(plan.Commands) == 0 {
			return plan, nil
		}

		if commands := joinCommands(plan.Commands); commands != lastCommands {
			lastCommands = commands
			timesSent = 0
		}
		if timesSent == 2 {
			break
		}
		timesSent++

		lastErr = p.updater.adapter.Apply(ctx, plan.Commands, func(c adapter.Command, err error) {
			p.result.Commands = append(p.result.Commands, Done{c, err})
		})
		p.readBalancer(ctx)
		if p.readErr != nil {
			return adapter.Plan{}, p.readErr
		}
	}

	if lastErr != nil {
		return adapter.Plan{}, lastErr
	}
	return adapter.Plan{}, fmt.Errorf("commands succeed but have no effect: %s", lastCommands)
}

func joinCommands(commands []adapter.Command) string {
	var all []string
	for _, c := range commands {
		all = append(all, c.Text)
	}
	return strings.Join(all, "; ")
}

// reportRemains copies into the result what the plan cannot do yet, and when to try again.
func (p *pass) reportRemains(plan adapter.Plan) {
	p.result.Remains = plan.Remains
	p.result.Again = time.Time{}
	if plan.Again > 0 {
		p.result.Again = p.updater.now().Add(plan.Again)
	}
}

// recordLoaded records that the load balancer has loaded the files.
func (p *pass) recordLoaded() error {
	structure := p.structure()
	p.updater.restored = false
	p.updater.runningStructure = structure

	want := p.record
	want.Loaded = p.result.Hash
	want.LoadedStructure = structure
	want.Fallback = false
	want.Services = p.updater.cfg.Services
	if p.readErr == nil {
		want.Instance = p.actual.Instance
		want.SeenAfterWrite = p.actual.Instance != ""
	}

	// A gossip-lbsync that was killed may have written the files without completing the record.
	if len(want.Written) != 1 || want.Written[0] != p.result.Hash {
		want.Written = []string{p.result.Hash}
		want.Structure = structure
		want.WroteAt = p.updater.now()
	}

	if want.Equal(p.record) {
		return nil
	}
	p.record = want
	return p.save()
}

func (p *pass) save() error {
	p.unsaved = false
	if err := p.onDisk(func() error { return p.updater.store.SaveTarget(p.updater.ID(), p.record) }); err != nil {
		return p.updater.fail(StageState, err)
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
