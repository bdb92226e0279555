package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/lbsync/internal/apply"
)

// diskStall is the wait for the disk that is reported as a fault.
const diskStall = 5 * time.Second

var errDiskStall = fmt.Errorf("the disk has not finished after %v; check the disks of state_dir and dest", diskStall)

// saver saves the records of the loop in the background, so that no decision waits for the disk.
type saver struct {
	write func(name string, v any) error

	mu     sync.Mutex
	queue  []*saving // the first one is being written
	since  time.Time // when that began
	failed []*saving // records whose last write has failed
}

// saving is a record on its way to the disk.
type saving struct {
	name  string
	value any
	done  chan struct{}
	err   error // set before done is closed
}

func (r *saving) sameRecord(other *saving) bool { return r.name == other.name }

// save queues a value, which must not change afterwards. It replaces one that still waits.
func (s *saver) save(name string, v any) *saving {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, r := range s.queue {
		if i > 0 && r.name == name {
			r.value = v
			return r
		}
	}
	return s.enqueue(name, v)
}

// retry queues the records whose last write has failed, unless a newer value is on its way.
func (s *saver) retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.failed {
		if !slices.ContainsFunc(s.queue, r.sameRecord) {
			s.enqueue(r.name, r.value)
		}
	}
}

// enqueue adds a record to the queue, and starts its write if no other runs. The caller holds mu.
func (s *saver) enqueue(name string, v any) *saving {
	r := &saving{name: name, value: v, done: make(chan struct{})}
	s.queue = append(s.queue, r)
	if len(s.queue) == 1 {
		s.startFirst()
	}
	return r
}

// startFirst writes the first record, and then starts the next. The caller holds mu.
func (s *saver) startFirst() {
	r := s.queue[0]
	s.since = time.Now()
	go func() {
		r.err = s.write(r.name, r.value)

		s.mu.Lock()
		defer s.mu.Unlock()
		s.failed = slices.DeleteFunc(s.failed, r.sameRecord)
		if r.err != nil {
			s.failed = append(s.failed, r)
		}
		close(r.done)
		s.queue = slices.Delete(s.queue, 0, 1)
		if len(s.queue) > 0 {
			s.startFirst()
		}
	}()
}

// flush waits for the records that are queued now.
func (s *saver) flush() {
	s.mu.Lock()
	queue := slices.Clone(s.queue)
	s.mu.Unlock()
	for _, r := range queue {
		<-r.done
	}
}

func (s *saver) stalled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) > 0 && time.Since(s.since) >= diskStall
}

// fault returns why the disk lacks a record, or nil.
func (s *saver) fault() error {
	if s.stalled() {
		return errDiskStall
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failed) == 0 {
		return nil
	}
	return fmt.Errorf("cannot save the state, so a restart would lose changes: %w", s.failed[0].err)
}

// savePause is the time between two attempts to save a record.
const savePause = 10 * time.Second

// keepSaving repeats failed writes until ctx ends, and then once more.
func (s *saver) keepSaving(ctx context.Context) {
	for {
		select {
		case <-time.After(savePause):
			s.retry()
		case <-ctx.Done():
			s.retry()
			return
		}
	}
}

// awaitOrder waits until the order of an operator is saved. In a running loop, the order is already
// in effect, so it waits at most diskStall.
func (l *Loop) awaitOrder(r *saving) error {
	var stall <-chan time.Time
	if l.runs.Load() { // otherwise only the disk gives the order an effect
		stall = time.After(diskStall)
	}
	select {
	case <-r.done:
		return r.err
	case <-stall:
		return fmt.Errorf("the order is in effect, but a restart would lose it: %w", errDiskStall)
	}
}

// Stalled returns an error while the state or the files of a target wait for a disk that hangs.
func (l *Loop) Stalled() error {
	if l.saver.stalled() || slices.ContainsFunc(l.workers, func(w *worker) bool { return w.stalled.Load() }) {
		return errDiskStall
	}
	return nil
}

// followDuringWrites registers a callback for passes that wait for a slow disk. The callback
// reports a disk that hangs, and keeps changing the servers of the running load balancer. These
// changes do not count as applied, because a restart of the load balancer would undo them.
func (w *worker) followDuringWrites(ctx context.Context) {
	var gens map[string]uint64 // the versions of the input that the callback has last sent
	var updated time.Time      // when it has sent them
	w.OnSlowDisk(func(waited time.Duration, update apply.RuntimeUpdate) {
		if waited >= diskStall {
			w.reportStall()
		}

		// Update the servers if the input has changed, and otherwise once per maxWatch. Do not use
		// incomplete input, which has a reason in input.waits.
		input, _ := w.loop.shared.watch(w)
		due := !maps.Equal(input.gens(), gens) || time.Since(updated) >= maxWatch
		if !due || ctx.Err() != nil || input.waits != "" {
			return
		}
		if onHold := !w.loop.heldUntil(w.ID()).IsZero(); onHold {
			return
		}

		res, err := update(ctx, input.withBypassOf(w.bypass.possible).pools())
		gens = input.gens()
		updated = time.Now()
		if res.Seen {
			w.shareActual(res.Actual)
		}
		if err == nil && len(res.Commands) > 0 { // if an error persists, the waiting pass reports it
			w.log.Warn("the disk is slow; servers were changed ahead of the file", "commands", len(res.Commands))
		}
	})
}

// reportStall marks the target as failed because its disk hangs. It does so once in a pass.
func (w *worker) reportStall() {
	if reported := w.stalled.Swap(true); reported {
		return
	}
	w.log.Error("not in sync", "error", errDiskStall)
	w.loop.metrics.inSync.set(w.ID(), false)
	w.set(func(s *TargetStatus) {
		s.enter(IOErr)
		s.Error = errDiskStall.Error()
	})
}
