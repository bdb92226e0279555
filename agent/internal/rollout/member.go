package rollout

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// resendPause is the time until a report that could not be stored, or was replaced, is written again.
	resendPause = time.Second
	// maxError has room for the command of a handler and its output.
	maxError = 750
)

// member is the part of this agent in one rollout.
type member struct {
	*Manager
	plan      *decide.Plan
	report    decide.Report
	unsent    time.Time // when to write the report; zero if it is written
	isolated  time.Time
	failed    time.Time // see decide.Host
	candidate *kv.Entry // that the readers see

	news   *news
	untold time.Time // when to report a wait
	told   int       // waits that were reported in this phase

	// update and installed belong to the work while it runs.
	installed time.Time // when the handlers last ended
	update    *update.Update
	cancel    context.CancelFunc
	result    chan outcome // of the work; nil if none runs
}

// takePart returns when this member neither has the candidate nor is admitted.
func (m *Manager) takePart(r decide.Rollout, restored bool) {
	w := &member{
		Manager: m,
		plan:    r.Plan,
		report:  r.Report(m.cfg.Self),
		failed:  m.cfg.Now(),
		news:    &news{changed: make(chan struct{}, 1)},
	}
	defer m.forgetSight(r.Plan.Key)
	defer w.closeUpdate()
	defer w.stopWork()
	w.resume(r, restored)
	for ended := (decide.Host{}); m.life.Err() == nil; {
		records, changed := m.loadOwn()
		r = w.rollout(records)
		if r.TakesTurns() || w.report.Phase == api.PhaseFailed || ended.Error != "" {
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
		report, wake := decide.Next(w.report, r, w.host(r, snap, ended))
		ended = (decide.Host{})
		if report != w.report {
			w.enter(report, r)
			continue
		}
		w.show(r)
		if w.report.Phase == api.PhaseReturning && r.Order.Action == api.RolloutAbort && !w.inGrace() {
			w.killCandidate(errAborted)
		}
		if stored := r.Report(m.cfg.Self); w.unsent.IsZero() && w.report.Busy() && stored.Phase != w.report.Phase {
			w.unsent = m.cfg.Now().Add(resendPause) // a clone of this host has written it
		}
		w.tell()
		if !w.unsent.IsZero() && !m.cfg.Now().Before(w.unsent) {
			w.send()
		}
		recovering := w.result != nil && !w.outdated(r, records)
		if !m.involved(r, w.report) && w.unsent.IsZero() && !recovering {
			return
		}
		select {
		case o := <-w.result:
			ended = w.ended(o)
			w.result = nil
		case <-changed:
		case <-next:
		case <-w.news.changed:
		case <-after(m.cfg.Now(), wake, w.unsent, w.untold):
		case <-m.life.Done():
		}
	}
}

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
	case !restored: // it came from the other agents: this one has lost its data, and runs the stable value
		w.report = decide.Report{ID: w.plan.ID, Phase: api.PhaseWaiting}
		w.send()
	default:
		w.report = decide.Restored(w.report, w.plan, w.cfg.Now())
		w.show(r)
		w.startWork(true)
	}
}

// ended returns the outcome of the work for package decide.
func (w *member) ended(o outcome) decide.Host {
	h := o.Host
	h.Done = true
	if o.err != nil {
		h.Error = shorten(o.err.Error())
	}
	if _, ofHandler := errors.AsType[*entries.HandlerError](o.err); ofHandler {
		h.PublicError = decide.HandlerFailed
	}
	if errors.Is(o.err, errCutOff) {
		h.Isolated = w.cfg.Now()
	}
	return h
}

func shorten(text string) string {
	if len(text) > maxError {
		return strings.ToValidUTF8(text[:maxError], "") + "..."
	}
	return text
}

// host adds the state of this agent to the outcome of the work.
func (w *member) host(r decide.Rollout, snap *view.Snapshot, h decide.Host) decide.Host {
	h.Name, h.Now, h.Failed = w.cfg.Self, w.cfg.Now(), w.failed
	h.Up = func(name string) bool {
		m, ok := snap.Member(name)
		return ok && up(m)
	}
	// With one other agent, the view never shows isolation.
	if snap.Confidence.Distrust() == "" && (w.mayBeAlone(r) || len(peers(snap, 1)) > 0) {
		w.isolated = time.Time{}
	} else if w.isolated.IsZero() {
		w.isolated = h.Now
	}
	if h.Isolated.IsZero() {
		h.Isolated = w.isolated
	}
	h.Servers = func() map[string][]string {
		others := map[string][]string{}
		for _, s := range w.cfg.Updater.Services(selection(w.plan.Options, w.report)) {
			others[s.Name] = slices.DeleteFunc(servers(w.cfg.View.Load(), s.Name, w.plan.Options), func(name string) bool {
				return name == w.cfg.Self
			})
		}
		return others
	}
	return h
}

// mayBeAlone reports whether an operator has started or resumed the rollout here without other agents.
func (w *member) mayBeAlone(r decide.Rollout) bool {
	return w.plan.Alone || r.Order.Driver == w.cfg.Self && len(r.Order.Excused) > 0 || r.Driver() == w.cfg.Self && w.plan.Starter != w.cfg.Self
}

func peers(snap *view.Snapshot, n int) (names []string) {
	for _, m := range snap.RandomPeers(n, (*view.Member).RunsGossip) {
		names = append(names, m.Name)
	}
	return names
}

// enter begins a phase. The report is saved before the readers see a change, so that a restart
// continues with the same value.
func (w *member) enter(next decide.Report, r decide.Rollout) {
	w.stopWork()
	old := w.report
	w.news.wait("", "")
	w.report = w.news.withWarnings(next)
	w.told = 0
	// A member that has failed keeps its drain until it has returned.
	held := old.Phase == api.PhaseFailed && (next.Phase == api.PhaseReturnDraining || next.Phase == api.PhaseFailed && next.Drain)
	if !held && (!next.Changing() || next.Phase == api.PhaseReturnDraining || old.Phase == api.PhaseFailed) {
		w.closeUpdate()
	}
	if old.Phase != api.PhaseFailed {
		w.failed = w.cfg.Now()
	}
	var delay time.Duration
	switch {
	case next.Phase == api.PhaseDraining, next.Phase == api.PhaseVerifying, next.Phase == api.PhaseUndraining:
		delay = reportDelay(w.plan)
	case old.Phase == api.PhaseUpdated && r.Current().State == api.RolloutPromoted:
		delay = releaseDelay(w.plan)
	}
	if delay == 0 {
		w.send()
	} else if w.unsent.IsZero() {
		w.unsent = w.cfg.Now().Add(delay)
	}
	if next.HasCandidate() != old.HasCandidate() && !r.Overwritten() {
		w.save(w.life)
	}
	if next.Error != "" && old.Error == "" && next.Hold == "" {
		w.cfg.Log.Error("the candidate of a rollout has failed on this member", "key", w.plan.Key, "err", next.Error)
	}
	w.cfg.Log.Debug("next phase of a rollout", "key", w.plan.Key, "phase", next.Phase)
	w.show(r)
	w.startWork(false)
}

func (w *member) send() {
	w.report = w.news.withWait(w.report)
	w.unsent = time.Time{}
	if err := w.write(reportKey(w.plan.Key, w.cfg.Self), w.report); err != nil {
		w.cfg.Log.Error("cannot store the state of this member in a rollout", "key", w.plan.Key, "err", err)
		w.unsent = w.cfg.Now().Add(resendPause)
	}
}

// show lets the readers of this agent see the value of the present phase.
func (w *member) show(r decide.Rollout) {
	switch wanted := w.report.HasCandidate() && !r.Overwritten(); {
	case wanted && w.candidate == nil:
		w.candidate = candidate(w.plan, w.store)
	case !wanted && w.candidate != nil:
		w.candidate = nil
	case w.report.Touched && !wanted: // the store may have restored it
	default:
		return
	}
	w.cfg.Entries.SetCandidate(w.plan.Key, w.candidate)
}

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
