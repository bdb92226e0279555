package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/terraform-provider/internal/poll"
)

// DefaultPoll is the default interval between two checks.
const DefaultPoll = 500 * time.Millisecond

// Wait is a condition for the selected members.
type Wait struct {
	Min       int64         // minimum number of selected members
	StableFor time.Duration // how long the selection must stay unchanged
	Poll      time.Duration // interval between two checks; 0 means DefaultPoll
	Timeout   time.Duration // maximum time to wait; 0 means until the context ends
}

// WaitError reports that a condition was not met in time.
type WaitError struct {
	Want      Wait
	Instances bool     // instances of a service were selected, not members
	Selected  []Member // by the last check
	Seen      []Member // all members in the last check
	Elapsed   time.Duration
	LastError error // of the last check, if it failed
	Cause     error // context.DeadlineExceeded or context.Canceled

	byStatus bool // the filter names the statuses that it wants
}

// counted returns how many of Selected count for the minimum. An instance whose checks time out is
// selected if there is no better one. But a wait is for healthy instances, so it counts only if the
// filter selects by status.
func (e *WaitError) counted() (n int64) {
	for _, m := range e.Selected {
		if m.Instance == nil || !m.Instance.TimedOut || e.byStatus {
			n++
		}
	}
	return n
}

func (e *WaitError) Error() string {
	elapsed := e.Elapsed.Round(100 * time.Millisecond)
	switch {
	case errors.Is(e.Cause, context.Canceled):
		return fmt.Sprintf("interrupted after %s while waiting for members", elapsed)
	case e.LastError != nil:
		return fmt.Sprintf("gave up after %s: %v", elapsed, e.LastError)
	case e.counted() < e.Want.Min:
		what := "members"
		if e.Instances {
			what = "instances"
		}
		text := fmt.Sprintf("%d of %d %s after %s; selected: %s", e.counted(), e.Want.Min, what, elapsed, Summary(e.Selected))
		if len(e.Seen) == 0 { // the view was partial
			return text
		}
		return text + "; the agent sees: " + Summary(e.Seen)
	default:
		return fmt.Sprintf("the selection did not stay unchanged for %s within %s; selected at "+
			"the end: %s",
			e.Want.StableFor, elapsed, Summary(e.Selected))
	}
}

func (e *WaitError) Unwrap() []error { return []error{e.Cause, e.LastError} }

// Until checks the members until the selection meets the condition and guard accepts the view. It
// returns both. It repeats a failed check, unless the error has a method Permanent that returns
// true. When ctx ends, it returns a [*WaitError]; a check in progress still gets [poll.MinTry].
func (w Wait) Until(
	ctx context.Context, read func(context.Context) (View, error), guard Guard, filter Filter,
) (View, []Member, error) {
	interval := w.Poll
	if interval <= 0 {
		interval = DefaultPoll
	}
	if w.Timeout > 0 {
		limited, cancel := context.WithTimeout(ctx, w.Timeout)
		defer cancel()
		ctx = limited
	}

	// timeoutErr is kept up to date with each check, so that it can say what was seen last.
	timeoutErr := WaitError{
		Want:      w,
		Instances: filter.Instance != nil,
		byStatus:  filter.Instance != nil && len(filter.Instance.Statuses) > 0,
	}
	var (
		lastView View
		selected []Member
		digest   string    // of the selection; "" while the checks fail
		since    time.Time // start of the time in which the selection has had this digest
	)
	err := poll.Until(ctx, interval, poll.MinTry, func(ctx context.Context) (bool, error) {
		view, err := read(ctx)
		if err == nil {
			lastView = view
			selected = filter.SelectIn(view)
			timeoutErr.Selected = selected
			timeoutErr.Seen = view.Members
			err = guard.Check(view)
		}

		// StableFor starts again after a failed check, and after each change of the selection.
		if err != nil || timeoutErr.counted() < w.Min {
			digest = ""
			return false, err
		}
		if d := Digest(selected); d != digest {
			digest = d
			since = time.Now()
		}
		return time.Since(since) >= w.StableFor, nil
	})

	var end *poll.Error
	switch {
	case err == nil:
		return lastView, selected, nil
	case errors.As(err, &end):
		timeoutErr.Elapsed = end.Elapsed
		timeoutErr.LastError = end.Last
		timeoutErr.Cause = end.Cause
		return View{}, nil, &timeoutErr
	default:
		return View{}, nil, err
	}
}
