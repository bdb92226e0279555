package registry

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
)

// Results do not survive an absence: a reboot, or a time without a running agent in which the other
// members mark it as failed. Another host may have become the primary meanwhile. The reports to ttl
// checks stay until their deadlines, because the agent cannot ask for new ones; see keepsReport.
//
// A short pause is no absence. It often hits all hosts at once, as a snapshot of their machines does,
// and no instance would be left.
const (
	// maxAbsence is the usual time until a member is marked as failed.
	maxAbsence = 3 * time.Second
	// shortPause is the longest pause of the process after which results and thresholds still count.
	shortPause = 10 * time.Second
	// heartbeat is how often the agent sets the time of the file of results, to date a crash.
	heartbeat = time.Second
	// resultWait is how long new results are awaited before their lack is published. Load balancers
	// keep a failed server for some seconds, but drop a critical one at once.
	resultWait = time.Second
)

// rebooted reports whether the host has booted since the last run. Earlier versions save no boot ID.
func (r *Registry) rebooted(previous *savedResults) bool {
	return previous.Boot != "" && r.cfg.Boot != "" && previous.Boot != r.cfg.Boot
}

// keepsReport reports whether a check is a ttl check whose last report still counts. A reboot has ended
// the program that a service's report was about. A check of the node is about no such program, and may
// get a report only once a day. The instance of a container ends with its process anyway.
func (r *Registry) keepsReport(c definition.Check, previous *savedResults) bool {
	if c.Type != definition.TypeTTL {
		return false
	}
	return !r.rebooted(previous) || c.ServiceID == "" || c.OutlastsTTL
}

// wasAbsent reports whether there was an absence since the last run.
func (r *Registry) wasAbsent(now time.Time, previous *savedResults) bool {
	if r.rebooted(previous) {
		return true
	}
	if now.Sub(previous.Time).Abs() <= maxAbsence {
		return false
	}

	// The heartbeat sets only the time of the file, which can be later than that of its content.
	info, err := os.Stat(resultsPath(r.cfg.Path))
	return err != nil || now.Sub(info.ModTime()).Abs() > maxAbsence
}

// Outdated reports whether other members may give traffic to an instance by results from before an
// absence. Call it after Start.
func (r *Registry) Outdated() bool {
	return r.absent && slices.ContainsFunc(r.Checks(), func(c Check) bool { return c.Result.Status == service.Critical })
}

// watchAbsence runs the heartbeat until ctx ends. Each beat renews the results if the process was
// paused, and sets the time of the file of results, so that the next run can tell how long the agent
// was absent. It also calls Expire, which must not run before a pause has been noticed.
func (r *Registry) watchAbsence(ctx context.Context) {
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()

	lastExpire := time.Now()
	lastBeat := time.Now()
	retryCritical := r.absent
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		r.resume(ctx, elapsed(lastBeat, time.Now()))

		// After an absence, Start ran the checks before the agent's DNS and API were up. A check that
		// needs them has failed for that reason, so the first beat repeats the failed checks.
		if retryCritical {
			r.remeasure(ctx, func(c Check) bool { return c.Raw == service.Critical })
			retryCritical = false
		}

		now := time.Now()
		if now.Sub(lastExpire) >= expireInterval {
			lastExpire = now
			r.Expire(now)
		}

		changed := r.checks.Next()
		if !r.hasChecks() {
			// No result can become outdated, so the agent need not wake for each beat.
			select {
			case <-changed:
			case <-time.After(expireInterval):
			case <-ctx.Done():
			}
		} else if r.cfg.Path != "" {
			_ = os.Chtimes(resultsPath(r.cfg.Path), now, now) // after an error, the next start measures again
		}
		lastBeat = time.Now() // set last, so that a slow disk does not look like a pause of the process
	}
}

// resume handles a pause of the process; gap is the time between two heartbeats. After a short pause,
// all checks run at once, and their thresholds apply. After a long one, old results do not count.
func (r *Registry) resume(ctx context.Context, gap time.Duration) {
	if lost := gap - heartbeat; lost >= strain.Step {
		r.checks.Paused(lost)
	}
	if gap <= maxAbsence {
		return
	}

	r.mu.Lock()
	r.lastPause = time.Now()
	r.mu.Unlock()

	if gap > shortPause {
		r.remeasure(ctx, func(Check) bool { return true })
		return
	}
	for _, c := range r.Checks() {
		r.checks.RunNow(c.ID)
	}
}

// elapsed also reads the wall clock, because the monotonic one stops while a host is suspended.
func elapsed(last, now time.Time) time.Duration {
	return max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
}

func (r *Registry) hasChecks() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running) > 0
}

// remeasure runs the selected checks at once, and publishes their results without thresholds. It
// waits for the time that the slowest healthy check is expected to take, plus resultWait. Checks
// that take longer are critical until they end.
func (r *Registry) remeasure(ctx context.Context, selected func(Check) bool) {
	var direct, aliases []string
	var expected time.Duration
	for _, c := range r.Checks() {
		switch {
		case c.IsTTL() || !selected(c):
			// The check is not selected, or it is a ttl check, which the agent cannot run.
		case c.Type == definition.TypeAlias:
			aliases = append(aliases, c.ID)
		default:
			direct = append(direct, c.ID)
			if healthy(c.Result.Status) {
				expected = max(expected, min(2*c.Took, c.Timeout))
			}
		}
	}

	// Aliases run in a second round, because they need the results of the others.
	for _, ids := range [][]string{direct, aliases} {
		for _, id := range ids {
			r.checks.Remeasure(id)
		}
		r.awaitResults(ctx, ids, expected+resultWait)
		if ctx.Err() != nil {
			return
		}
		// Discard the old results. Discard spares the checks that have a new result by now.
		for _, id := range ids {
			r.checks.Discard(id)
		}
	}
	r.Refresh()
}

// awaitResults returns when the checks have raw results, after the limit, or when ctx ends.
func (r *Registry) awaitResults(ctx context.Context, ids []string, limit time.Duration) {
	ctx, cancel := strain.WithTimeout(ctx, limit, context.DeadlineExceeded)
	defer cancel()
	for len(ids) > 0 {
		next := r.checks.Next()
		if r.checks.Result(ids[0]).Raw != "" {
			ids = ids[1:]
			continue
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// unmeasured reports whether a check that the agent runs is critical for lack of a result. keep_critical
// does not apply then. The caller holds mu.
func (r *Registry) unmeasured(checks []Check) bool {
	return slices.ContainsFunc(checks, func(c Check) bool {
		return !c.IsTTL() && c.Since.IsZero() && c.Result.Status == service.Critical && !r.resumed[c.ID]
	})
}

// remembered returns the state of a service with which the next one is compared. After an absence, checks
// are critical only for lack of a result. That state is skipped: keep_critical must still see that the
// instance passed before. The caller holds mu.
func (r *Registry) remembered(s Service) service.Instance {
	if last, ok := r.last[s.ID]; ok && s.KeepCritical > 0 && r.unmeasured(s.Checks) {
		return last
	}
	return s.Instance
}
