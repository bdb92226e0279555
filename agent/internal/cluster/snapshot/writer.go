package snapshot

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

const (
	// tickInterval is the time until the member clock is checked after an event, and between
	// attempts to repair the file. Otherwise idleInterval applies, because waking up is what costs an
	// idle agent processor time. The clock seldom advances without an event.
	tickInterval = 500 * time.Millisecond
	idleInterval = 10 * time.Second
	// queueSize is the maximum number of waiting events, as in Serf.
	queueSize = 2048
)

// ErrClosed is the error of calls after Close.
var ErrClosed = errors.New("snapshot is closed")

// Config sets up a Writer.
type Config struct {
	Path string
	// Rejoin keeps the state when the agent leaves the cluster (rejoin_after_leave).
	Rejoin bool
	// KeepMembers keeps the members if the last run ended with a leave. Unlike Rejoin, it does not
	// keep the clocks, so the events from the time of the absence do not run. An invited agent sets
	// it, so that it outlives its seeds.
	KeepMembers bool
	// Clock returns the member clock. It is called from the Writer's goroutine.
	Clock  func() lamport.Time
	Logger hclog.Logger // nil disables logging
	// Observe, if not nil, receives the duration of each append ("appendLine") and compaction
	// ("compact").
	Observe func(operation string, took time.Duration)
	Files   FS // nil means the real file system
}

// Writer keeps a snapshot up to date. Only its goroutine uses the file. Safe for concurrent use.
type Writer struct {
	journal journal
	clock   func() lamport.Time

	events      chan event.Event
	leaving     chan chan error
	flushing    chan chan struct{}
	quit        chan struct{}
	done        chan struct{}
	dropped     atomic.Uint64
	droppedUpTo atomic.Uint64 // the highest Lamport time of a dropped user event
	once        sync.Once
	err         error // of the last flush; valid after done is closed
}

// Open reads the snapshot, starts a Writer for it, and returns what the previous run has saved. Call
// Close to end the Writer.
func Open(cfg Config) (*Writer, Previous, error) {
	if cfg.Files == nil {
		cfg.Files = osFS{}
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Observe == nil {
		cfg.Observe = func(string, time.Duration) {}
	}

	st, completeSize, err := replayFile(cfg.Files, cfg.Path, cfg.Rejoin, func(line string) {
		cfg.Logger.Warn("Unrecognized snapshot line: " + line)
	})
	if err != nil {
		return nil, Previous{}, err
	}

	// A leave at the end of the last run has cleared the saved members. KeepMembers brings them back.
	restoreMembers := cfg.KeepMembers && st.left
	if restoreMembers {
		st.swapMembers(st.beforeLeave)
	}
	prev := st.previous()
	if prev.IgnoredLeave {
		cfg.Logger.Info("Ignoring previous leave in snapshot")
	}

	w := &Writer{
		journal:  journal{path: cfg.Path, files: cfg.Files, rejoin: cfg.Rejoin, log: cfg.Logger, observe: cfg.Observe},
		clock:    cfg.Clock,
		events:   make(chan event.Event, queueSize),
		leaving:  make(chan chan error),
		flushing: make(chan chan struct{}),
		quit:     make(chan struct{}),
		done:     make(chan struct{}),
	}
	w.journal.restore(prev)
	// This cuts off an unfinished last line.
	if err := w.journal.open(completeSize); err != nil {
		return nil, Previous{}, err
	}
	if restoreMembers {
		// In the file, these members precede the leave, which would clear them again. Rewrite it.
		if err := w.journal.compact(); err != nil {
			w.journal.fail(time.Now(), err)
		}
	}

	go w.run()
	return w, prev, nil
}

// Record records an event. It never waits. If 2048 events are waiting for a slow disk, the event is
// dropped and counted. Then the agent may handle an event twice after a restart, or find a member
// only by gossip. Only one goroutine may record user events.
func (w *Writer) Record(e event.Event) {
	select {
	case w.events <- e:
	default:
		w.dropped.Add(1)
		if u, ok := e.(*event.User); ok {
			w.droppedUpTo.Store(max(w.droppedUpTo.Load(), uint64(u.LTime)))
		}
	}
}

// skipped is a queue item that marks all user events up to its time as seen.
type skipped struct {
	*event.User
	history event.History
}

// RecordSkipped records that the agent has joined, and ignores user events up to a time.
// history describes them.
func (w *Writer) RecordSkipped(upTo lamport.Time, history event.History) {
	w.Record(skipped{&event.User{LTime: upTo}, history})
}

// memberTime is a queue item with the Lamport time of an intent. The embedded pointer is nil, and
// only makes it an event.Event.
type memberTime struct {
	*event.Member
	time lamport.Time
}

// RecordClock records a time of the member clock now, instead of within seconds.
func (w *Writer) RecordClock(t lamport.Time) { w.Record(memberTime{time: t}) }

// Dropped returns the number of dropped events.
func (w *Writer) Dropped() uint64 { return w.dropped.Load() }

// Flush waits until all earlier events are in the file, but no longer than limit.
func (w *Writer) Flush(limit time.Duration) {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()

	flushed := make(chan struct{})
	select {
	case w.flushing <- flushed:
	case <-w.done:
		return
	case <-timeout.C:
		return
	}

	select {
	case <-flushed:
	case <-timeout.C:
	}
}

// Leave records that the agent leaves its cluster, after all earlier events, and waits until this
// is on the disk. Of later events, only the times of user events are recorded.
func (w *Writer) Leave(ctx context.Context) error {
	answer := make(chan error, 1)
	select {
	case w.leaving <- answer:
	case <-w.done:
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("write leave to snapshot: %w", ctx.Err())
	}

	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return fmt.Errorf("write leave to snapshot: %w", ctx.Err())
	}
}

// Close writes all earlier events and waits until they are on the disk. It may be called more than
// once.
func (w *Writer) Close() error {
	w.once.Do(func() { close(w.quit) })
	<-w.done
	return w.err
}

// run is the goroutine that owns the file. It records events, and serves Flush, Leave and Close
// after all earlier events. Its ticks record the member clock, and try to replace a broken file.
func (w *Writer) run() {
	defer close(w.done)
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()

	idle := false // the ticker runs at idleInterval
	for {
		select {
		case e := <-w.events:
			if idle {
				idle = false
				tick.Reset(tickInterval)
			}
			w.record(e)
			if len(w.events) == 0 { // flush now, so that a crash loses no event
				w.journal.flush(time.Now())
			}

		case <-tick.C:
			now := time.Now()
			w.journal.recordClock(now, w.clock())
			w.journal.flush(now)
			idle = !w.journal.broken
			if idle {
				tick.Reset(idleInterval)
			} else {
				tick.Reset(tickInterval)
			}

		case flushed := <-w.flushing:
			w.drain()
			w.journal.flush(time.Now())
			close(flushed)

		case answer := <-w.leaving:
			w.drain()
			answer <- w.journal.leave(time.Now())

		case <-w.quit:
			w.drain()
			w.journal.recordClock(time.Now(), w.clock())
			w.err = w.journal.close(time.Now())
			return
		}
	}
}

// drain records all waiting events.
func (w *Writer) drain() {
	for range len(w.events) {
		w.record(<-w.events)
	}
}

// record passes an event to the journal. The history must not claim to list the events that were
// dropped, or the next run would take them for missed, and run them again.
func (w *Writer) record(e event.Event) {
	w.journal.state.history.AddUnstamped(lamport.Time(w.droppedUpTo.Load()))
	w.journal.record(time.Now(), e, w.clock())
}
