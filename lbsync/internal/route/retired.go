package route

import "time"

// This file keeps a retired route from coming back. An operator removes its tags, and then deletes its
// entry. These changes travel separately, so a load balancer can see the deletion first. A host that
// returns also appears before its new instances do. An entry written then would answer 503 for ever.
//
// So a claim that is older than the deletion gets no entry until it has stayed live for RecreateWait.
// It counts as the owner meanwhile, because the entry may have been deleted by mistake.

// RecreateWait is how long an old claim must be live without an entry.
const RecreateWait = time.Minute

// Waiting has the claims that are older than the deletion of their entry, by route.
type Waiting map[string]Wait

// Wait is a claim that waits, or has waited, for an entry.
type Wait struct {
	Service string
	Since   time.Time
}

// Next returns the claims that wait after a search with these findings of the kind Free. deleted has
// the times of the deletions, by route. A new wait begins at begin(the time of the deletion).
func (w Waiting) Next(free []Finding, deleted map[string]time.Time, begin func(time.Time) time.Time) Waiting {
	next := Waiting{}
	for _, f := range free {
		deletion, wasDeleted := deleted[f.Route]
		switch {
		case w[f.Route].Service == f.Services[0]:
			next[f.Route] = w[f.Route] // also if its status changes meanwhile, as when it is stopped
		case wasDeleted && !f.Since.After(deletion):
			next[f.Route] = Wait{f.Services[0], begin(deletion)}
		}
	}
	return next
}

// Split returns the owners of free routes: those whose entries are due, and those that do without one.
func (w Waiting) Split(now time.Time, free []Finding) (due, waiting map[string]string) {
	due = map[string]string{}
	waiting = map[string]string{}
	for _, f := range free {
		if wait, waits := w[f.Route]; waits && now.Sub(wait.Since) < RecreateWait {
			waiting[f.Route] = f.Services[0]
		} else {
			due[f.Route] = f.Services[0]
		}
	}
	return due, waiting
}
