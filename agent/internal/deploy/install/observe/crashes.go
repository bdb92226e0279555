package observe

import (
	"cmp"
	"slices"
	"time"
)

// This file counts the crashes of an instance. compare.go applies settleTime, the 30 seconds that a
// worker must run (test: compare_test.go).

const (
	crashWindow = 5 * time.Minute
	// settleTime is how long a worker runs without a crash before its release is promoted.
	settleTime = 30 * time.Second

	// An instance has recovered when it has run twice as long as before its last two crashes, within
	// these limits. No fixed time would do: after short runs, Docker delays the restart by up to a
	// minute, and a repair must still show within 75 s.
	minRecovery = 10 * time.Second
	maxRecovery = time.Minute
)

// crash is an exit with an error that no operator has requested.
type crash struct {
	at  time.Time
	ran time.Duration // the length of the run that it ended, at most maxRecovery
}

// history is the summary of the events of an instance.
type history struct {
	crashes     []crash   // the oldest first
	resumed     time.Time // the first start after the last crash; zero if there is none
	stopped     bool      // the end of the last run was requested
	passed      bool      // its HEALTHCHECK has passed at some time
	unhealthyAt time.Time // when it last became unhealthy
	// suspect means that no exit is among the events, but the state suggests a crash. It could also be a
	// requested stop, or exits with 0.
	suspect   bool
	briefRuns int // the number of latest runs in a row that ended with 0 before minRecovery
}

// Crashed reports whether an instance has crashed, or probably has. That suits an install, which
// has just created it.
func Crashed(i Instance) bool {
	h := historyOf(i, time.Time{})
	return len(h.crashes) > 0 || h.suspect
}

// StopRequested reports whether an instance of a part was asked to stop since its last start.
func (f Facts) StopRequested(part string) bool {
	return slices.ContainsFunc(f.Instances, func(i Instance) bool {
		return i.Part == part && historyOf(i, time.Time{}).stopped
	})
}

// FailedStarts returns, for each service with MayAwaitServer, when its last run began that has
// ended with a crash. Services without a crash are left out.
func (e Expected) FailedStarts(f Facts) map[string]time.Time {
	starts := map[string]time.Time{}
	for _, s := range e.Services {
		if !s.MayAwaitServer {
			continue
		}
		for _, i := range f.of(s) {
			for _, c := range historyOf(i, e.Began).crashes {
				starts[s.Name] = later(starts[s.Name], c.at.Add(-c.ran))
			}
		}
	}
	return starts
}

// addCrash records a run that has ended with a crash.
func (h *history) addCrash(start, end time.Time) {
	h.crashes = append(h.crashes, crash{at: end, ran: min(end.Sub(start), maxRecovery)})
	h.resumed = time.Time{}
}

// replayEvents returns the history that the events alone show, and the time of the last exit among
// them. A crash is an exit with an error when no stop was requested.
func replayEvents(events []Event) (h history, exited time.Time) {
	var started time.Time // the time of the latest start event
	for _, e := range events {
		switch e.Kind {
		case Start:
			started = e.At
			h.stopped = false
			h.resumed = cmp.Or(h.resumed, e.At) // the first start after the last crash
		case StopRequest:
			h.stopped = true
		case CleanExit, FailedExit:
			exited = e.At
			if e.Kind == FailedExit && !h.stopped {
				h.addCrash(started, e.At)
			}
			if e.Kind == CleanExit && !h.stopped && e.At.Sub(started) < minRecovery {
				h.briefRuns++
			} else {
				h.briefRuns = 0
			}
		case Healthy:
			h.passed = true
		case Unhealthy:
			h.unhealthyAt = e.At
		}
	}
	return h, exited
}

// historyOf summarizes the events of an instance, and fills their gaps from its present state. All
// other code relies on it to decide what is a crash. Only crashes after since are returned.
func historyOf(i Instance, since time.Time) history {
	h, exited := replayEvents(i.Events)

	// Docker keeps only 256 events for all containers. In two cases, the state proves further crashes.
	restarts := min(i.Restarts, 2) // two crashes are enough to count as crashing
	switch {
	case i.Policy == OnFailure && restarts > len(h.crashes) && i.Created.After(since):
		// With this policy, each restart follows a crash, so events are missing. The container was
		// created after since, so all its crashes count. Their times are lost; assume runs of equal length.
		averageRun := i.Finished.Sub(i.Created) / time.Duration(i.Restarts)
		h.crashes = nil
		for range restarts {
			h.addCrash(i.Finished.Add(-averageRun), i.Finished)
		}
	case i.Phase == Restarting && i.Failed && exited.Before(i.Started):
		// The last run has failed, but the event of its exit is missing.
		h.addCrash(i.Started, i.Finished)
	}

	// If no event shows an exit, a failed state or several restarts suggest a crash, but prove none.
	noEndInEvents := exited.IsZero() && !h.stopped
	restartedOften := i.Phase == Running && i.Restarts > 1
	h.suspect = noEndInEvents && (i.Failed || restartedOften)

	h.crashes = slices.DeleteFunc(h.crashes, func(c crash) bool { return !c.at.After(since) })

	// The instance runs again after a crash, but the event of that start is missing.
	if n := len(h.crashes); n > 0 && h.resumed.IsZero() && i.Phase == Running {
		h.resumed = later(i.Started, h.crashes[n-1].at)
	}
	return h
}

// steady reports whether the instance has run for a time since its last crash, or has none.
func (h history) steady(d time.Duration, now time.Time) bool {
	if len(h.crashes) == 0 {
		return true
	}
	return !h.resumed.IsZero() && now.Sub(h.resumed) >= d
}

// keepsExiting reports whether an instance ends with 0 soon after each start. Some workers do that
// after an error, and others whenever their queue is empty.
func (h history) keepsExiting(i Instance, now time.Time) bool {
	return h.briefRuns >= 3 && (i.Phase == Restarting || now.Sub(i.Started) < minRecovery)
}

// crashing reports whether the instance has crashed at least twice, and has not recovered since.
func (h history) crashing(now time.Time) bool {
	n := len(h.crashes)
	if n < 2 {
		return false
	}

	longerRun := max(h.crashes[n-1].ran, h.crashes[n-2].ran)
	recovery := min(max(2*longerRun, minRecovery), maxRecovery)
	return !h.steady(recovery, now)
}
