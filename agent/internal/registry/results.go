package registry

import (
	"cmp"
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

const (
	// Results are saved at least every resultsInterval, so that their age is known after a crash.
	// Older ones than maxResultAge say nothing about a service, not even for keep_critical.
	resultsInterval = 30 * time.Second
	maxResultAge    = time.Minute + resultsInterval
	// savePause is the minimum time between two saves that no client waits for.
	savePause = 250 * time.Millisecond
)

// savedResults is the content of the file of results.
type savedResults struct {
	Format int                    `json:"format"`
	Time   time.Time              `json:"time"`
	Checks map[string]savedResult `json:"checks"` // by ID
	// Journal differs from that of the file of services if only one of them was saved.
	Journal string `json:"journal,omitempty"`
	Boot    string `json:"boot,omitempty"` // Config.Boot
}

type savedResult struct {
	Service   string         `json:"service,omitempty"`
	Type      string         `json:"type,omitempty"`
	Status    service.Status `json:"status,omitempty"`
	Output    string         `json:"output,omitempty"`
	Since     time.Time      `json:"since,omitzero"`
	Expires   time.Time      `json:"expires,omitzero"`
	Successes int            `json:"successes,omitempty"`
	Failures  int            `json:"failures,omitempty"`

	PortClosed bool `json:"port_closed,omitempty"`
}

// saveResults writes the file of results. A failure is logged and repeated, but fails no request:
// results that are not saved expire. The caller holds files.mu.
func (r *Registry) saveResults(checks []Check, journal string) {
	content := savedResults{
		Format:  formatVersion,
		Time:    time.Now(),
		Checks:  make(map[string]savedResult, len(checks)),
		Journal: journal,
		Boot:    r.cfg.Boot,
	}
	for _, c := range checks {
		if result, ok := r.resultToSave(c); ok {
			content.Checks[c.ID] = result
		}
	}
	// The results in the journal count only together with this file.
	_ = write(&r.files.results, content, len(checks) == 0 && journal == "")
}

// resultToSave returns the saved form of a result, or false if it must not be saved.
func (r *Registry) resultToSave(c Check) (savedResult, bool) {
	if r.drainedByLease(c.ServiceID) { // after a crash, the service may have changed since this result
		return savedResult{}, false
	}
	if c.Type != definition.TypeTTL { // the next run replaces it
		c.Output = check.Summary(c.Output, maxOutput)
	}
	return resultOf(c), true
}

func resultOf(c Check) savedResult {
	return savedResult{c.ServiceID, c.Type, c.Result.Status, c.Output, c.Since, c.Expires, c.Successes, c.Failures, c.PortClosed}
}

// saveSoon makes keepResults save the results. It never blocks.
func (r *Registry) saveSoon() {
	select {
	case r.files.due <- struct{}{}:
	default: // a save is already due, or there is no file
	}
}

// keepResults saves the results after changes, and at intervals, until ctx ends.
func (r *Registry) keepResults(ctx context.Context) {
	if r.cfg.Path == "" {
		return
	}
	tick := time.NewTicker(resultsInterval)
	defer tick.Stop()

	// After a save for a change, due is nil for savePause, so that further changes wait.
	due := r.files.due
	var paused <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-paused:
			due = r.files.due
			continue
		case <-due:
			due = nil
			paused = time.After(savePause)
		case <-tick.C: // save even without a change, to record the time
			r.mu.Lock()
			r.unsaved.all = true
			r.mu.Unlock()
		}
		r.enqueue() // a failure is logged and repeated
	}
}

// restoreResults gives the checks their results of the last run, and decides whether the agent was
// absent since then. After an absence, only ttl checks can keep their results, because the agent
// cannot run them again. The caller holds mu.
func (r *Registry) restoreResults() {
	previous := r.files.previous
	r.resumed = map[string]bool{}
	r.files.previous = nil

	if previous == nil {
		// Earlier versions did not save results, and an upgrade must not interrupt services. Marking a
		// check as resumed lets its instance keep the published status until the check has run.
		for _, c := range r.allChecks() {
			r.resumed[c.ID] = c.Type != definition.TypeTTL
		}
		for id, last := range r.files.reports {
			_ = r.checks.Update(id, last.Status, last.Output) // fails if the check was deleted
		}
		return
	}

	now := time.Now()
	tooOld := now.Sub(previous.Time).Abs() > maxResultAge
	r.absent = len(r.allChecks()) > 0 && (tooOld || r.wasAbsent(now, previous))
	for _, c := range r.allChecks() {
		if tooOld {
			r.forgetPublished(c.ServiceID) // the published status is as old as the results
		}

		switch {
		case r.keepsReport(c, previous):
			r.restoreResult(c, previous, now)
		case tooOld:
			r.checks.Discard(c.ID)
		case r.absent:
			// After a shorter absence, restoreResult records only when the check had failed.
			r.checks.Discard(c.ID)
			r.restoreResult(c, previous, now)
		default: // a quick restart
			r.restoreResult(c, previous, now)
		}
	}
}

// forgetPublished forgets the instance that the last run has published for a service. The empty ID
// stands for the node, whose checks affect all instances. The caller holds mu.
func (r *Registry) forgetPublished(serviceID string) {
	if serviceID == "" {
		clear(r.last)
	} else {
		delete(r.last, serviceID)
	}
}

// restoreResult gives one check its saved result, if there is one. If the agent was absent, only a
// check that keeps its report gets it back; for other checks, just the time of a failure is recorded.
// The caller holds mu.
func (r *Registry) restoreResult(c definition.Check, previous *savedResults, now time.Time) {
	ttl := c.Type == definition.TypeTTL
	last, found := previous.Checks[c.ID]
	if found && (last.Service != c.ServiceID || last.Type != c.Type) {
		return // the ID belonged to another check
	}

	// The file of results is not synced, but the reports of ttl checks are. After a power failure,
	// the result can be missing, or better than the last report.
	if report, ok := r.files.reports[c.ID]; ok && ttl {
		if !found || report.Status.Worse(last.Status) {
			last.Status = report.Status
			last.Output = report.Output
			last.Since = cmp.Or(previous.Time, now)
			found = true
		}
	}
	if !found {
		return
	}

	if last.Status == service.Critical && !last.Since.IsZero() {
		r.noteFailure(c.ServiceID, last.Since)
		last.Since = now // the time without an agent does not count for deregistration
	}
	if r.absent && !r.keepsReport(c, previous) {
		return
	}
	if ttl && last.Status == service.Critical && last.Since.IsZero() {
		r.checks.Discard(c.ID) // the initial status must not replace a report that was discarded
	}

	r.resumed[c.ID] = !ttl
	r.checks.Restore(c.ID, check.Result{
		Status:     last.Status,
		Output:     last.Output,
		Since:      last.Since,
		Expires:    last.Expires,
		Successes:  last.Successes,
		Failures:   last.Failures,
		PortClosed: last.PortClosed,
	})
}

// noteFailure corrects instances whose last run was killed before it had saved them as critical.
// Otherwise keep_critical would count from this start. An empty ID means all. The caller holds mu.
func (r *Registry) noteFailure(id string, since time.Time) {
	for _, i := range r.last {
		selected := id == "" || i.ID == id
		if selected && healthy(i.Status) {
			i.Status = service.Critical
			i.Since = since.UTC().Truncate(time.Second)
			i.KeepCritical = true
			r.last[i.ID] = i
		}
	}
}
