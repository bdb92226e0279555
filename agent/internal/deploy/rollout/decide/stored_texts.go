package decide

import (
	"cmp"
	"strings"
)

// stored returns the text that a record has in two fields: in full, and in its public form.
// Versions up to 0.4.0 write only the first, so the details of a handler are found by their
// wording.
func stored(all, public string) text {
	if before, _, found := strings.Cut(all, `handler "`); found && public == "" {
		public = before + HandlerFailed
	}
	return text{all, cmp.Or(public, all)}
}

// Awaited returns the other key that Progress.Waits names, or "".
func (r Rollout) Awaited() string {
	p := r.Current()
	// Versions up to 0.4.0 write only this sentence.
	if key, found := strings.CutPrefix(p.Waits, "waiting for the rollout of "); found && p.WaitsFor == "" {
		return strings.TrimSuffix(key, ", which changes the same members")
	}
	return p.WaitsFor
}
