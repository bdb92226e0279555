package rollout

import (
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// wait is why a member or a driver cannot continue yet.
type wait struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

// The codes of waits, besides those of the packages decide and update, and of observations.
const (
	waitHandlers = "handlers"
	waitQuorum   = "quorum"
	waitEntries  = "entries"
	waitAnswer   = "no-answer"
	waitWorkers  = "workers"
)

// pendingNotices passes waits and warnings from the goroutine that does the work of a phase to the
// member's report, so that operators see them before the work ends. It is safe for concurrent use.
type pendingNotices struct {
	changed chan struct{}

	mu         sync.Mutex
	waits      wait
	warnings   []string
	overridden force.Set
	lateSmoke  *decide.LateSmoke // nil keeps that of the report
}

// signal wakes the receiver of a buffered channel without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// wait sets what the member waits for. Empty texts end the wait.
func (n *pendingNotices) wait(code, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if next := (wait{code, phrase.Cut(text, maxError)}); next != n.waits {
		n.waits = next
		signal(n.changed)
	}
}

// warn adds warnings. It ignores empty texts and duplicates.
func (n *pendingNotices) warn(texts ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range texts {
		text = phrase.Cut(text, maxError)
		if text != "" && !slices.Contains(n.warnings, text) {
			n.warnings = append(n.warnings, text)
			signal(n.changed)
		}
	}
}

// override adds guards that -force has overridden.
func (n *pendingNotices) override(guards force.Set) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if all := n.overridden.Union(guards); all != n.overridden {
		n.overridden = all
		signal(n.changed)
	}
}

// setLateSmoke sets the state of the smoke test of an undo.
func (n *pendingNotices) setLateSmoke(state decide.LateSmoke) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lateSmoke = &state
	signal(n.changed)
}

// withWarnings moves the warnings, the overridden guards and the state of the smoke test into a report.
func (n *pendingNotices) withWarnings(r decide.Report) decide.Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range n.warnings {
		r = r.WithNotice(text)
	}
	n.warnings = nil
	r.Overridden = r.Overridden.Union(n.overridden)
	if n.lateSmoke != nil {
		r.LateSmoke = *n.lateSmoke
	}
	n.lateSmoke = nil
	return r
}

// withWait copies the present wait into a report.
func (n *pendingNotices) withWait(r decide.Report) decide.Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	r.WaitsCode = n.waits.Code
	r.Waits = n.waits.Text
	return r
}

// scheduleNotices schedules a report: at once for warnings, and after a delay for a wait. Each
// report goes to all agents, and the output of a check may differ in each run. So the delay doubles
// with each wait of a phase.
func (w *member) scheduleNotices() {
	now := w.cfg.Now()
	if next := w.notices.withWarnings(w.report); next != w.report {
		w.report = next
		w.reportDue = now
	}

	switch {
	case w.notices.withWait(w.report) == w.report: // the report has the present wait
		w.waitReportDue = time.Time{}
	case w.waitReportDue.IsZero():
		w.waitReportDue = now.Add(reportDelay(w.plan) << w.waitsReported)
	case !now.Before(w.waitReportDue):
		w.reportDue = now
		w.waitReportDue = time.Time{}
		w.waitsReported++
	}
}
