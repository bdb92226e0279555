package update

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// shortageTime is how long too few instances may appear to serve before a drain ends. The drain of
// one member can arrive before the return of another.
const shortageTime = 500 * time.Millisecond

// ShortageError means that other instances do not serve, before or during the drain.
type ShortageError struct {
	Service string
	why     string
}

func (e *ShortageError) Error() string { return fmt.Sprintf("%v: %s", ErrTooFew, e.why) }

func (e *ShortageError) Unwrap() error { return ErrTooFew }

// minimum returns how many other instances of a service must serve until the drain is complete.
func (u *Update) minimum(name string) int {
	if slices.Contains(u.req.NotLast, name) {
		return max(u.req.MinHealthy, 1)
	}
	return u.req.MinHealthy
}

// minimums returns the minimum of each service that has one, and is served by these instances.
func (u *Update) minimums(services []registry.Service) map[string]int {
	least := map[string]int{}
	for _, s := range services {
		if n := u.minimum(s.Name); n > 0 && usable(s) {
			least[s.Name] = n
		}
	}
	return least
}

// shortage returns an error if the view has fewer other serving instances than least requires.
func (u *Update) shortage(snap *view.Snapshot, least map[string]int) error {
	for name, minimum := range least {
		serving := 0
		for _, c := range snap.Candidates(service.Selector{Name: name}) {
			own := c.Node.Name == u.updater.cfg.Self && slices.Contains(u.ids, c.Instance.ID)
			if state, _ := service.Classify(c.Node, c.Instance); state.Usable() && !own {
				serving++
			}
		}
		if serving < minimum {
			why := fmt.Sprintf("during the drain, the other instances of %s that serve fell to %d, and the minimum is %d",
				name, serving, minimum)
			return &ShortageError{Service: name, why: why}
		}
	}
	return nil
}

// whileEnough calls wait, which may take a minute, and cancels it if too few other instances serve
// for shortageTime. It succeeds once wait has, and there is no shortage. least has the minimum of
// each service.
func (u *Update) whileEnough(ctx context.Context, least map[string]int, wait func(context.Context) error) error {
	if len(least) == 0 {
		return wait(ctx)
	}

	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- wait(waiting) }()

	finished := false                  // wait has returned
	var shortageTimer <-chan time.Time // runs during a shortage, and is nil otherwise
	for {
		snap, next := u.updater.cfg.View.Watch()
		short := u.shortage(snap, least)
		switch {
		case short == nil && finished:
			return nil
		case short == nil:
			shortageTimer = nil
		case shortageTimer == nil: // a shortage begins
			shortageTimer = time.After(shortageTime)
		}

		select {
		case err := <-result:
			finished = true
			if err != nil {
				return err
			}
		case <-next:
		case <-shortageTimer:
			cancel()
			if !finished {
				<-result //nolint:errcheck // the wait was cancelled
			}
			return short
		}
	}
}
