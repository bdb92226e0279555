package handler

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
)

// job is an event with the commands that have to run for it, in order.
type job struct {
	number   uint64 // events are numbered in the order in which they came
	event    event.Event
	commands []string
}

// queue holds jobs in the order of their events. Member events count separately: a script that keeps a
// list of servers needs each of them, however many user events there are.
type queue struct{ members, others []job }

func (q *queue) len() int { return len(q.members) + len(q.others) }

// push adds a job. If limit jobs of its kind wait already, it returns the oldest of them, which is removed.
func (q *queue) push(j job, limit int) (oldest job, full bool) {
	list := &q.others
	if _, ok := j.event.(*event.Member); ok {
		list = &q.members
	}
	full = len(*list) >= limit
	if full {
		oldest = shift(list)
	}
	*list = append(*list, j)
	return oldest, full
}

// pop removes the job of the oldest event.
func (q *queue) pop() (job, bool) {
	switch {
	case q.len() == 0:
		return job{}, false
	case len(q.others) == 0 || len(q.members) > 0 && q.members[0].number < q.others[0].number:
		return shift(&q.members), true
	default:
		return shift(&q.others), true
	}
}

func shift(list *[]job) job {
	j := (*list)[0]
	(*list)[0] = job{}
	*list = (*list)[1:]
	return j
}

// each calls f for all jobs, in the order of their events.
func (q *queue) each(f func(*job)) {
	members := q.members
	others := q.others
	for len(members)+len(others) > 0 {
		if len(others) == 0 || len(members) > 0 && members[0].number < others[0].number {
			f(&members[0])
			members = members[1:]
		} else {
			f(&others[0])
			others = others[1:]
		}
	}
}

// worker runs the commands of its queue, one at a time. The runner's mutex guards its fields.
type worker struct {
	runner  *Runner
	wake    chan struct{} // capacity one: look at the queue again
	queue   queue
	closed  bool   // nothing is pushed any more
	full    bool   // the overflow was logged, and the queue has not been empty since
	running string // the command that runs now
	rest    job    // the commands of the current job that have not started
}

func (r *Runner) startWorker() *worker {
	w := &worker{runner: r, wake: make(chan struct{}, 1)}
	r.workers.Go(w.loop)
	return w
}

// push queues a job. The caller holds the runner's mutex, as for all methods but loop and next.
func (w *worker) push(j job) {
	r := w.runner
	oldest, full := w.queue.push(j, r.cfg.Queue)
	if full {
		r.dropped(oldest)
		if !w.full {
			r.cfg.Logger.Error("Event handlers are too slow, dropping the oldest waiting events",
				"running", w.running, "waiting", w.queue.len())
		}
		w.full = true
	}
	w.nudge()
}

func (w *worker) nudge() {
	select {
	case w.wake <- struct{}{}:
	default: // it will look anyway
	}
}

// close lets loop end once the queue is empty.
func (w *worker) close() {
	w.closed = true
	w.nudge()
}

// maxNamed limits the names in the log line about dropped events.
const maxNamed = 50

// drop empties the queue, and logs the names of its events. Once the runner has ended, it also drops
// the rest of the current job.
func (w *worker) drop() {
	r := w.runner
	var names []string
	n := 0
	drop := func(j *job) {
		if len(j.commands) == 0 {
			return
		}
		r.dropped(*j)
		n++
		if name := j.event.String(); len(names) < maxNamed && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if r.ended.Err() != nil {
		drop(&w.rest)
		w.rest = job{}
	}
	w.queue.each(drop)
	w.queue = queue{}
	if n > 0 {
		r.cfg.Logger.Warn("Dropped events that waited for event handlers", "events", n, "names", strings.Join(names, ", "))
	}
}

// loop runs the jobs until the worker is closed and its queue is empty.
func (w *worker) loop() {
	r := w.runner
	for {
		j, ok := w.next()
		if !ok {
			return
		}
		for i, command := range j.commands {
			release := r.slots.acquire(r.ended)
			r.mu.Lock()
			if r.ended.Err() != nil {
				w.drop()
				r.mu.Unlock()
				release()
				break
			}
			w.running = command
			w.rest.commands = j.commands[i+1:]
			r.mu.Unlock()

			report := w.reportSlow(command)
			r.execute(command, j.event)
			report()
			release()
		}
		r.mu.Lock()
		w.running = ""
		r.mu.Unlock()
	}
}

// next waits for a job. It reports false if there will be none.
func (w *worker) next() (job, bool) {
	r := w.runner
	for range w.wake {
		r.mu.Lock()
		if r.ended.Err() != nil {
			w.drop()
		}
		j, ok := w.queue.pop()
		w.rest = j
		if !ok {
			w.full = false
		}
		if ok || w.closed {
			w.nudge() // there may be more
			r.mu.Unlock()
			return j, ok
		}
		r.mu.Unlock()
	}
	return job{}, false
}

// reportSlow logs if a script takes long. The caller calls the returned function when the script has ended.
func (w *worker) reportSlow(command string) (stop func()) {
	done := make(chan struct{})
	r := w.runner
	r.workers.Go(func() {
		timer := time.NewTimer(slowAfter)
		defer timer.Stop()
		for after := slowAfter; ; {
			select {
			case <-done:
				return
			case <-timer.C:
			}
			next := max(2*after, stuckAfter)
			r.mu.Lock()
			waiting := w.queue.len()
			r.mu.Unlock()
			switch {
			case after == slowAfter:
				r.cfg.Logger.Warn("Script '" + command + "' slow, execution exceeding " + slowAfter.String())
			case waiting > 0:
				r.cfg.Logger.Error(fmt.Sprintf("Script '%s' has been running for %v, and %d events wait for it "+
					"(handler_timeout ends scripts that hang, parallel handlers do not block others)", command, after, waiting))
			}
			timer.Reset(next - after)
			after = next
		}
	})
	return func() { close(done) }
}
