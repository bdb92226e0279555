package containers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/containers/desired"
)

// sendTime is how long the watcher sends registrations before it looks at Docker's events again.
const sendTime = 50 * time.Millisecond

// follower passes Docker's events and answers on to the agent, until one of the two fails. Docker can hang
// for a single container, so each request to it has its own goroutine. Only the loop changes any state.
type follower struct {
	*watcher

	requests sync.WaitGroup
	answers  chan func() // each applies the result of a request

	inspecting  map[string]time.Time // when each open inspection began, by the ID of the container
	listBegan   time.Time
	listed      bool // a list has arrived, so the inventory has all containers
	listFailure error

	nextList, nextReport time.Time
	heldSince            time.Time // since when passing states wait; zero if they do not
	announced            bool      // the log says that the watcher is watching
}

func newFollower(w *watcher) *follower {
	// Docker may have been restarted, and the answers to the last follower are lost.
	w.inventory.outdateAll()
	w.inventory.newer = nil
	return &follower{watcher: w, answers: make(chan func()), inspecting: map[string]time.Time{}}
}

// run handles events until a request to the agent fails, or ctx ends. The caller must then end ctx, and
// wait for f.requests.
func (f *follower) run(ctx context.Context, events <-chan event) error {
	for {
		again, err := f.step(ctx)
		if err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.registrar.agent.Done():
			return f.registrar.agent.Err()
		case <-again:
		case e := <-events:
			f.inventory.note(e)
		case apply := <-f.answers:
			apply()
		}
		f.takeWaiting(events)
	}
}

// takeWaiting applies the events and answers that have arrived, so that they share one comparison.
func (f *follower) takeWaiting(events <-chan event) {
	for range eventQueue {
		select {
		case e := <-events:
			f.inventory.note(e)
		case apply := <-f.answers:
			apply()
		default:
			return
		}
	}
}

// step starts the requests that are due, and sends changes to the agent. If work remains, again fires
// when the next step is due.
func (f *follower) step(ctx context.Context) (again <-chan time.Time, err error) {
	if !f.awaitsList() && !time.Now().Before(f.nextList) {
		if err := f.registrar.reload(ctx); err != nil {
			return nil, err
		}
		f.startList(ctx)
	}
	f.startInspections(ctx)

	// New problems go first, because a registration waits for the disk.
	targets := desired.Targets(f.inventory.all(), f.registrar.host)
	if err := f.registrar.reportProblems(ctx, targets); err != nil {
		return nil, err
	}
	remains, err := f.registrar.sendChanges(ctx, targets, f.listed, time.Now().Add(sendTime))
	if err != nil {
		return nil, err
	}

	// An update ends when all known instances pass, and would miss a container that is still on its way. So
	// passing states wait for the others, but only for a short time.
	busy := remains || f.awaitsDocker()
	if busy && f.heldSince.IsZero() {
		f.heldSince = time.Now()
	}
	release := f.heldSince.Add(f.timing.settle)
	if !busy || !time.Now().Before(release) {
		f.heldSince = time.Time{}
		if err := f.report(ctx, targets); err != nil {
			return nil, err
		}
	}

	switch {
	case remains:
		return time.After(0), nil
	case busy:
		return time.After(time.Until(release)), nil
	}
	f.announce()
	return nil, nil
}

func (f *follower) awaitsList() bool { return f.inventory.newer != nil }

// awaitsDocker reports whether an answer is about to add or change containers. A request that has taken
// longer than timing.settle does not count, because it may hang.
func (f *follower) awaitsDocker() bool {
	recent := func(began time.Time) bool { return time.Since(began) < f.timing.settle }
	if !f.listed && f.awaitsList() && recent(f.listBegan) {
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(f.inspecting)), recent)
}

// announce ends the start of the watcher, when Docker has answered the first list or failed to.
func (f *follower) announce() {
	if f.listed && !f.announced {
		f.announced = true
		f.loggedFailure = ""
		f.cfg.Log.Info("watching the containers", "labelled", len(f.inventory.containers))
	}
	if f.listed || f.listFailure != nil {
		f.setReady()
	}
}

// report reports the states that have changed, and from time to time all states and the failure.
func (f *follower) report(ctx context.Context, targets map[string]desired.Target) error {
	now := time.Now()
	if now.Before(f.nextReport) {
		return f.registrar.reportChanged(ctx, targets)
	}

	f.nextReport = now.Add(f.timing.report - f.timing.poll/2) // the tolerance keeps a report from missing its poll
	return f.registrar.reportAll(ctx, targets, f.failure())
}

// failure returns what the watcher cannot do at present, or "". Of several failures, it always names the same.
func (f *follower) failure() string {
	if f.listFailure != nil {
		return f.listFailure.Error()
	}

	failures := f.registrar.failures()
	for _, err := range f.inventory.failures {
		failures = append(failures, err.Error())
	}
	for _, c := range f.inventory.containers {
		if reason := f.registrar.host.Unpublished(c); reason != "" {
			failures = append(failures, "cannot publish the container "+c.ShortName()+": "+reason)
		}
	}

	switch len(failures) {
	case 0:
		return ""
	case 1:
		return failures[0]
	}
	return fmt.Sprintf("%s (1 of %d failures)", slices.Min(failures), len(failures))
}

// ask runs a request to Docker in the background. The loop runs the function that it returns.
func (f *follower) ask(ctx context.Context, request func() (apply func())) {
	f.requests.Go(func() {
		apply := request()
		if ctx.Err() != nil {
			return // the request was interrupted, and has not failed
		}
		select {
		case f.answers <- apply:
		case <-ctx.Done():
		}
	})
}

func (f *follower) startList(ctx context.Context) {
	f.listBegan = time.Now()
	f.nextList = f.listBegan.Add(f.timing.list)
	f.inventory.newer = map[string]bool{}

	f.ask(ctx, func() func() {
		list, err := listContainers(ctx, f.inspector.docker)
		return func() { f.endList(list, err) }
	})
}

func (f *follower) endList(list []entry, err error) {
	if err == nil {
		f.listed = true
		f.inventory.noteList(list)
		f.inspector.keepImages(f.inventory.images())
	} else {
		if f.listFailure == nil {
			f.cfg.Log.Warn("following only the events", "err", err)
		}
		f.nextList = time.Now().Add(f.timing.retry)
	}
	f.listFailure = err
	f.inventory.newer = nil
}

// startInspections inspects the outdated containers. One with an open inspection waits for its end.
func (f *follower) startInspections(ctx context.Context) {
	for id := range f.inventory.outdated {
		if _, open := f.inspecting[id]; open {
			continue
		}
		delete(f.inventory.outdated, id)
		f.inspecting[id] = time.Now()

		before := *f.inventory.containers[id]
		f.ask(ctx, func() func() {
			c, err := f.inspector.inspect(ctx, before)
			return func() { f.endInspection(id, c, err) }
		})
	}
}

func (f *follower) endInspection(id string, c *desired.Container, err error) {
	delete(f.inspecting, id)
	f.inventory.noteInspection(id, c, err, f.member, f.registrar.host)

	if failure := f.inventory.failures[id]; failure != nil {
		f.cfg.Log.Warn("an inspection has failed", "err", failure)
		if retry := time.Now().Add(f.timing.retry); retry.Before(f.nextList) {
			f.nextList = retry
		}
	}
}
