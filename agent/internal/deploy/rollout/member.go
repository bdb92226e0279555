package rollout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// resendPause is the time until a report that could not be stored, or was replaced, is written again.
	resendPause = time.Second
	// maxError has room for the command of a handler and its output.
	maxError = 750
)

// member is the part of this agent in one rollout. It moves through the phases that package decide
// chooses, and publishes each in its report. The work of a phase, such as a drain or a wait for
// handlers, runs in a goroutine of its own.
type member struct {
	*Manager
	plan      *decide.Plan
	report    decide.Report
	reportDue time.Time // when to write the report; zero if it is written
	isolated  time.Time // since when the agent has been isolated; zero if it is not
	failed    time.Time // when the member entered the phase failed
	candidate *kv.Entry // what handlers and templates see instead of the stable value, or nil

	notices       *pendingNotices
	waitReportDue time.Time // when to report the present wait; zero if it is reported
	waitsReported int       // the number of waits that were reported in this phase

	// firstAttempt means that the handlers had not seen the candidate before this phase. It changes only
	// while no work runs.
	firstAttempt bool

	// update and installed belong to the work while it runs.
	installed time.Time // when the handlers last ended
	update    *update.Update
	cancel    context.CancelFunc
	result    chan outcome // of the work; nil if none runs
}

// takePart runs this member through the phases of a rollout. It returns when the member neither has
// the candidate nor is admitted. restored means that the agent has just started, and has found the
// rollout in its saved store.
func (m *Manager) takePart(r decide.Rollout, restored bool) {
	w := &member{
		Manager: m,
		plan:    r.Plan,
		report:  r.Report(m.cfg.Self),
		failed:  m.cfg.Now(),
		notices: &pendingNotices{changed: make(chan struct{}, 1)},
	}
	defer m.forgetPollState(r.Plan.Key)
	defer w.closeUpdate()
	defer w.stopWork()
	w.resume(r, restored)

	var ended decide.Host // the result of work that has just ended, for one decision
	for m.life.Err() == nil {
		// Decode the reports of other members only if this one may have to take turns with them:
		// after its own failure, or if it has missed the rollback.
		records, changed := m.loadOwn()
		r = w.rollout(records)
		hasFailed := w.report.Phase == api.PhaseFailed || ended.Error != ""
		if r.TakesTurns() || hasFailed {
			records, changed = m.load()
			r = w.rollout(records)
		}
		if m.stopping.Load() {
			w.suspend()
			return
		}

		snap, next := m.cfg.View.WatchRoster()
		if w.report.Phase == api.PhaseFailed { // only then do the instances of other members matter
			snap, next = m.cfg.View.Watch()
		}

		var installerChanged <-chan struct{}
		if w.report.Hold == decide.HoldMigration {
			_, installerChanged = w.installWait()
		}

		report, wake := decide.Next(w.report, r, w.host(r, snap, ended))
		ended = decide.Host{}
		if report != w.report {
			w.enter(report, r)
			continue
		}

		// The phase goes on.
		w.exposeValue(r)
		w.killIfAborted(r)
		w.sendIfDue(r)

		// After a failed rollback, the goroutine of the phase still watches for a recovery, until the
		// rollout is outdated. Stay for that, and for a report that is not yet written.
		recovering := w.result != nil && !w.outdated(r, records)
		reportWritten := w.reportDue.IsZero()
		if !m.involved(r, w.report) && reportWritten && !recovering {
			return
		}

		select {
		case o := <-w.result:
			ended = w.ended(o)
			w.result = nil
		case <-changed:
		case <-next:
		case <-installerChanged:
		case <-w.notices.changed:
		case <-after(m.cfg.Now(), wake, w.reportDue, w.waitReportDue):
		case <-m.life.Done():
		}
	}
}

// sendIfDue writes the report if a delayed write is due. It also schedules a write for new waits
// and warnings, and if the store has another phase for this member.
func (w *member) sendIfDue(r decide.Rollout) {
	stored := r.Report(w.cfg.Self)
	if w.reportDue.IsZero() && w.report.Busy() && stored.Phase != w.report.Phase {
		w.reportDue = w.cfg.Now().Add(resendPause) // a clone of this host has written it
	}
	w.scheduleNotices()

	if !w.reportDue.IsZero() && !w.cfg.Now().Before(w.reportDue) {
		w.send()
	}
}

// rollout returns the state of this member's rollout. One without a plan counts as rolled back.
func (w *member) rollout(records records) decide.Rollout {
	r := records.rollout(w.plan, w.store)
	if records.plans[w.plan.ID] == nil { // deleted while this member was away
		r.Progress = map[string]decide.Progress{"": {State: api.RolloutRolledBack}}
	}
	return r
}

// resume continues with the report in the store.
func (w *member) resume(r decide.Rollout, restored bool) {
	if w.report.Stopped {
		w.report = decide.Rebooted(w.report, w.plan, w.cfg.Now())
		w.send()
	}

	switch {
	case !w.report.Busy():
		// There is no phase to continue.
	case !restored:
		// The report came from other agents: this one has lost its data, and runs the stable value.
		w.report = decide.Report{ID: w.plan.ID, Phase: api.PhaseWaiting}
		w.send()
	default:
		w.report = decide.Restored(w.report, w.plan, w.cfg.Now())
		w.exposeValue(r)
		w.startWork(restored)
	}
}

// ended returns the outcome of the work for package decide.
func (w *member) ended(o outcome) decide.Host {
	h := o.Host
	h.Done = true
	if o.err != nil {
		h.Error = phrase.Cut(o.err.Error(), maxError)
		if public := phrase.Cut(w.cfg.Updater.PublicText(o.err), maxError); public != h.Error {
			h.PublicError = public
		}
	}
	if _, ofTemplate := errors.AsType[templateError](o.err); ofTemplate {
		h.PublicError = templateFailed
	}
	if _, ofHandler := errors.AsType[*entries.HandlerError](o.err); ofHandler {
		h.PublicError = decide.HandlerFailed
	}
	if errors.Is(o.err, errIsolated) {
		h.Isolated = w.cfg.Now()
	}
	return h
}

// host returns what decide.Next needs to know about this agent. h has the result of the phase's
// work, if that has just ended, and host fills in the other fields.
func (w *member) host(r decide.Rollout, snap *view.Snapshot, h decide.Host) decide.Host {
	h.Name = w.cfg.Self
	h.Now = w.cfg.Now()
	h.Failed = w.failed
	h.WithFiles = w.installsFiles()
	h.Migrating = w.migrating()
	h.Up = func(name string) bool {
		m, ok := snap.Member(name)
		return ok && up(m)
	}

	// Track since when the agent is isolated. In a cluster of two, the view stays trusted when the
	// other agent is lost. So having no peer counts, too, unless this agent is meant to be alone.
	trusted := snap.Confidence.Distrust() == ""
	connected := trusted && (w.mayBeAlone(r) || len(peers(snap, 1)) > 0)
	if connected {
		w.isolated = time.Time{}
	} else if w.isolated.IsZero() {
		w.isolated = h.Now
	}
	if h.Isolated.IsZero() {
		h.Isolated = w.isolated
	}

	// Servers lists, for each selected service of this member, the other nodes that serve it.
	h.Servers = func() map[string][]string {
		others := map[string][]string{}
		for _, s := range w.cfg.Updater.Services(selection(w.plan.Options, w.report)) {
			all := servers(w.cfg.View.Load(), s.Name, w.plan.Options)
			others[s.Name] = slices.DeleteFunc(all, func(name string) bool { return name == w.cfg.Self })
		}
		return others
	}
	return h
}

// mayBeAlone reports whether an operator has started or resumed the rollout here without other agents.
func (w *member) mayBeAlone(r decide.Rollout) bool {
	resumedWithoutOthers := r.Order.Driver == w.cfg.Self && len(r.Order.Excused) > 0
	tookOver := r.Driver() == w.cfg.Self && w.plan.Starter != w.cfg.Self
	return w.plan.Alone || resumedWithoutOthers || tookOver
}

// peers returns the names of up to n random other gossip agents.
func peers(snap *view.Snapshot, n int) (names []string) {
	for _, m := range snap.RandomPeers(n, (*view.Member).RunsGossip) {
		names = append(names, m.Name)
	}
	return names
}

// enter stops the work of the old phase, publishes the next report, and starts the work for that.
// The report is saved before handlers and templates see another value, so that a restart continues
// with the same value.
func (w *member) enter(next decide.Report, r decide.Rollout) {
	w.stopWork()
	old := w.report
	w.notices.wait("", "")
	w.report = w.notices.withWarnings(next)
	w.waitsReported = 0

	if !keepsUpdate(old, next) {
		w.closeUpdate()
	}
	if old.Phase != api.PhaseFailed {
		w.failed = w.cfg.Now() // stops advancing once the member is in the phase failed
	}

	// Each report goes to all agents. So delay the phases that only inform operators, and the last
	// report after a promotion, which all members would send at once.
	var delay time.Duration
	switch {
	case next.Phase == api.PhaseDraining, next.Phase == api.PhaseVerifying, next.Phase == api.PhaseUndraining:
		delay = reportDelay(w.plan)
	case old.Phase == api.PhaseUpdated && r.Current().State == api.RolloutPromoted:
		delay = finalReportDelay(w.plan)
	}
	if delay == 0 {
		w.send()
	} else if w.reportDue.IsZero() {
		w.reportDue = w.cfg.Now().Add(delay)
	}

	// Save before the value changes. Once the key is overwritten, the report does not choose the value.
	if next.HasCandidate() != old.HasCandidate() && !r.Overwritten() {
		w.save(w.life)
	}

	// Log a new error, unless it only pauses the rollout (Hold).
	if next.Error != "" && old.Error == "" && next.Hold == "" {
		w.cfg.Log.Error("the candidate of a rollout has failed on this member", "key", w.plan.Key, "err", logs.Private(next.Error))
	}
	w.cfg.Log.Debug("next phase of a rollout", "key", w.plan.Key, "phase", next.Phase)

	w.firstAttempt = next.HasCandidate() && !old.HasCandidate()
	w.exposeValue(r)
	w.startWork(false) // the phase is new, not restored
}

// keepsUpdate reports whether the open update, and so its drain, lasts into the next phase.
func keepsUpdate(old, next decide.Report) bool {
	if old.Phase == api.PhaseFailed {
		// A member that has failed keeps its drain until it has returned.
		staysDrained := next.Phase == api.PhaseFailed && next.Drain
		return staysDrained || next.Phase == api.PhaseReturnDraining
	}

	// The phases of one change share an update. The drain for a rollback begins a new one.
	return next.Changing() && next.Phase != api.PhaseReturnDraining
}

// send writes the report. If that fails, it schedules another try.
func (w *member) send() {
	w.report = w.notices.withWait(w.report)
	w.reportDue = time.Time{}
	if err := w.write(reportKey(w.plan.Key, w.cfg.Self), w.report); err != nil {
		w.cfg.Log.Error("cannot store the state of this member in a rollout", "key", w.plan.Key, "err", err)
		w.reportDue = w.cfg.Now().Add(resendPause)
	}
}

// exposeValue lets the readers of this agent see the value of the present phase.
func (w *member) exposeValue(r decide.Rollout) {
	wanted := w.report.HasCandidate() && !r.Overwritten()
	switch {
	case wanted && w.candidate == nil:
		w.candidate = candidate(w.plan, w.store)
	case !wanted && w.candidate != nil:
		w.candidate = nil
	case w.report.Touched && !wanted:
		// Clear the candidate anyway: the store may have restored it at the start of the agent.
	default:
		return
	}
	w.cfg.Entries.SetCandidate(w.plan.Key, w.candidate)
}

// startWork starts the work of the present phase, if it has any. restored means that the agent was
// restarted in this phase.
func (w *member) startWork(restored bool) {
	if !w.report.Busy() && w.report.Phase != api.PhaseReturnFailed {
		return
	}

	ctx, cancel := context.WithCancel(w.life)
	result := make(chan outcome, 1)
	report := w.report
	w.cancel = cancel
	w.result = result
	go func() {
		defer cancel()
		result <- w.work(ctx, report, restored)
	}()
}

func (w *member) stopWork() {
	if w.result != nil {
		w.cancel()
		<-w.result
		w.result = nil
	}
}
