package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// FirstPasses waits until each target has made a pass with the current input, or ctx ends. The error
// names the targets whose new files could not be made, were refused, or could not be written. untried
// has a line for each target without a pass.
func (l *Loop) FirstPasses(ctx context.Context) (untried []string, err error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !l.triedAll() && ctx.Err() == nil {
		<-tick.C
	}

	var errs []error
	for _, w := range l.workers {
		switch s := w.snapshot(); s.State {
		case BadTmpl, Rejected, IOErr:
			errs = append(errs, errors.New(s.Error))
		case Waiting, OnHold:
			why := cmp.Or(s.Waits, "its update still runs")
			untried = append(untried, fmt.Sprintf(
				"target %s has not tried the new configuration (%s: %s); see status later", s.Target, s.State, why))
		default:
			// In the other states, the target has accepted its new files.
		}
	}
	return untried, errors.Join(errs...)
}

// Started reports whether no target still waits for its first pass, whatever the result of that was.
func (l *Loop) Started() bool {
	return !slices.ContainsFunc(l.workers, func(w *worker) bool { return w.snapshot().State == Waiting })
}

// triedAll reports whether each target is on hold, or has made a pass with what the agent has sent.
func (l *Loop) triedAll() bool {
	l.mu.Lock()
	decided := !l.view.Updated.IsZero()
	l.mu.Unlock()

	for _, w := range l.workers {
		input, _ := l.shared.watch(w)
		w.mu.Lock()
		triedInput := decided && maps.Equal(w.triedGens, input.gens())
		done := triedInput || w.status.State == OnHold
		w.mu.Unlock()
		if !done {
			return false
		}
	}
	return true
}
