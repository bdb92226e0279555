package handler

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/event"
)

// This file stops a Runner, and passes its waiting user events on to the next run of the agent. The
// members do not send these again, because the snapshot lists them as received.
//
// Other events are dropped. A query has expired by then, and a member event may no longer be true.

// Unstarted is a user event with the commands that have not started for it.
type Unstarted struct {
	Event    *event.User
	Commands []string
}

// Busy reports whether a script runs, or will start without a further event.
func (r *Runner) Busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiting := r.position < r.cfg.Events.Appended()
	for _, w := range r.allWorkers() {
		if w.running != "" {
			return true
		}
		waiting = waiting || w.queue.len() > 0 || len(w.rest.commands) > 0
	}
	return waiting && r.starts.Err() == nil
}

// EndStarts lets no further script start. Events are still queued, until Stop.
func (r *Runner) EndStarts() { r.endStarts() }

// Stop queues the events that are still in the log, and waits until the scripts have handled all
// queued events. If ctx ends first, it returns ctx's error. It saves or drops the remaining events.
//
// As in Serf, a running script is not killed: it may be the one that restarts the agent. Its worker
// ends when it does, and a later call of Stop waits for that. Programs that scripts have left in the
// background continue too, but nothing reads their output any more.
func (r *Runner) Stop(ctx context.Context) error {
	if r.resumed.Err() == nil { // the start of the agent has failed
		r.endStarts()
	}
	r.beginStop()
	r.dispatcher.Wait()
	defer r.saveUnstarted()

	idle := make(chan struct{})
	go func() {
		r.workers.Wait()
		r.completeStop()
		r.outputs.Wait()
		close(idle)
	}()

	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		r.completeStop()
		return ctx.Err()
	}
}

// allWorkers returns the workers, the serial one first. The caller holds mu.
func (r *Runner) allWorkers() []*worker {
	return slices.AppendSeq([]*worker{r.serial}, maps.Values(r.parallel))
}

// saveUnstarted empties all queues. It cannot be left to the workers, whose scripts may outlive the
// agent.
func (r *Runner) saveUnstarted() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var jobs []job
	for _, w := range r.allWorkers() {
		jobs = append(jobs, w.takeUnstarted()...)
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Compare(a.number, b.number) })

	var users []Unstarted
	var others []job
	for _, j := range jobs {
		if user, ok := j.event.(*event.User); ok {
			users = append(users, Unstarted{Event: user, Commands: j.commands})
		} else {
			others = append(others, j)
		}
	}
	if len(users) == 0 || r.cfg.Save == nil {
		r.dropJobs(jobs)
		return
	}

	if err := r.cfg.Save(users); err != nil {
		r.cfg.Logger.Warn("The waiting events are not saved for the next start", "err", err)
		r.dropJobs(jobs)
		return
	}
	r.cfg.Logger.Info("Saved the waiting events for the next start", "events", len(users))
	r.dropJobs(others)
}

// queueSaved queues Config.Saved. Only commands that are still handlers of their event run.
func (r *Runner) queueSaved() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var removed []job
	for _, saved := range r.cfg.Saved {
		var specs []Spec
		unmatched := slices.Clone(saved.Commands)
		for _, s := range matching(r.specs, saved.Event) {
			if i := slices.Index(unmatched, s.Command); i >= 0 {
				unmatched = slices.Delete(unmatched, i, i+1)
				specs = append(specs, s)
			}
		}
		r.queue(saved.Event, specs)
		removed = append(removed, job{event: saved.Event, commands: unmatched})
	}
	r.dropJobs(removed)

	if len(r.cfg.Saved) == 0 {
		r.resume()
	}
	r.cfg.Saved = nil
}

// Resume lets the scripts of Config.Saved start. Call it when the agent can serve them.
func (r *Runner) Resume() { r.resume() }
