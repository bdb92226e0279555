package observe

import (
	"cmp"
	"slices"
	"time"
)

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
	ran time.Duration // at most maxRecovery
}

// history is the summary of the events of an instance.
type history struct {
	crashes   []crash   // the oldest first
	resumed   time.Time // the first start after the last crash; zero if there is none
	stopped   bool      // the end of the last run was requested
	passed    bool      // its HEALTHCHECK, at any time
	unhealthy time.Time
	// suspect means that no exit is among the events, but the state suggests a crash. It could also be a
	// requested stop, or exits with 0.
	suspect bool
	brief   int // the last runs in a row that ended with 0 before minRecovery
}

// Crashed reports whether an instance has crashed, or probably has. That suits an install, which
// has just created it.
func Crashed(i Instance) bool {
	h := historyOf(i, time.Time{})
	return len(h.crashes) > 0 || h.suspect
}

// historyOf alone decides what a crash is. It leaves out the crashes before a time.
func historyOf(i Instance, since time.Time) (h history) {
	var started, exited time.Time
	crashed := func(start, end time.Time) {
		h.crashes = append(h.crashes, crash{end, min(end.Sub(start), maxRecovery)})
		h.resumed = time.Time{}
	}
	for _, e := range i.Events {
		switch e.Kind {
		case Start:
			started = e.At
			h.stopped = false
			h.resumed = cmp.Or(h.resumed, e.At)
		case StopRequest:
			h.stopped = true
		case CleanExit, FailedExit:
			exited = e.At
			if e.Kind == FailedExit && !h.stopped {
				crashed(started, e.At)
			}
			h.brief++
			if e.Kind == FailedExit || h.stopped || e.At.Sub(started) >= minRecovery {
				h.brief = 0
			}
		case Healthy:
			h.passed = true
		case Unhealthy:
			h.unhealthy = e.At
		}
	}
	// Docker keeps only 256 events for all containers. In two cases, the state proves further crashes.
	switch {
	case i.Policy == OnFailure && min(i.Restarts, 2) > len(h.crashes) && i.Created.After(since):
		h.crashes = nil
		for range min(i.Restarts, 2) {
			crashed(i.Finished.Add(-i.Finished.Sub(i.Created)/time.Duration(i.Restarts)), i.Finished)
		}
	case i.Phase == Restarting && i.Failed && exited.Before(i.Started):
		crashed(i.Started, i.Finished)
	}
	h.suspect = exited.IsZero() && !h.stopped && (i.Failed || i.Phase == Running && i.Restarts > 1)
	h.crashes = slices.DeleteFunc(h.crashes, func(c crash) bool { return !c.at.After(since) })
	if n := len(h.crashes); n > 0 && h.resumed.IsZero() && i.Phase == Running {
		h.resumed = later(i.Started, h.crashes[n-1].at)
	}
	return h
}

// steady reports whether the instance has run for a time since its last crash, or has none.
func (h history) steady(d time.Duration, now time.Time) bool {
	return len(h.crashes) == 0 || !h.resumed.IsZero() && now.Sub(h.resumed) >= d
}

// cycles reports whether an instance ends with 0 soon after each start. Some workers do that after an
// error, and others whenever their queue is empty.
func (h history) cycles(i Instance, now time.Time) bool {
	return h.brief >= 3 && (i.Phase == Restarting || now.Sub(i.Started) < minRecovery)
}

func (h history) crashing(now time.Time) bool {
	n := len(h.crashes)
	return n >= 2 && !h.steady(min(max(2*h.crashes[n-1].ran, 2*h.crashes[n-2].ran, minRecovery), maxRecovery), now)
}
