// Package logqueue keeps a daemon running if its log blocks or cannot be written.
package logqueue

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// maxQueued is the maximum number of lines in a Queue.
const maxQueued = 4096

// Queue passes lines on in a goroutine of its own. So a full disk, a pipe without a reader or a slow
// syslog daemon never blocks the daemon. Lines that do not fit the queue are dropped. A later line
// reports how many were lost.
type Queue[T any] struct {
	write func(T) error
	note  func(text string) T
	lines chan T
	done  chan struct{}

	mu      sync.Mutex
	closed  bool
	dropped int
}

// New returns a queue for write, which may block. note returns the line for a text about lost
// lines. Call Close to end the queue.
func New[T any](write func(T) error, note func(text string) T) *Queue[T] {
	q := &Queue[T]{write: write, note: note, lines: make(chan T, maxQueued), done: make(chan struct{})}
	go q.run()
	return q
}

// Put adds a line. It never waits.
func (q *Queue[T]) Put(line T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	select {
	case q.lines <- line:
	default:
		q.dropped++
	}
}

// Close passes on the remaining lines. It takes at most the given time, and reports whether that was
// enough. It may be called more than once.
func (q *Queue[T]) Close(wait time.Duration) bool {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.lines)
	}
	q.mu.Unlock()

	select {
	case <-q.done:
		return true
	case <-time.After(wait): // a blocked write ends with the process
		return false
	}
}

// run writes the queued lines until the queue is closed. If lines were dropped or could not be
// written, it reports their number before the next line.
func (q *Queue[T]) run() {
	defer close(q.done)

	lost := 0          // lines whose loss is not reported yet
	var writeErr error // of the last failed write; nil if lines were only dropped
	for line := range q.lines {
		q.mu.Lock()
		lost += q.dropped
		q.dropped = 0
		q.mu.Unlock()

		if lost > 0 {
			text := fmt.Sprintf("%d log lines were lost", lost)
			if writeErr != nil {
				text += ": " + writeErr.Error()
			}
			if err := q.write(q.note(text)); err != nil {
				lost++ // the log still fails, so this line is given up, too
				writeErr = err
				continue
			}
			lost = 0
			writeErr = nil
		}

		if err := q.write(line); err != nil {
			lost = 1
			writeErr = err
		}
	}
}

// SurviveBrokenPipe keeps SIGPIPE from ending the process when the reader of its standard output or
// standard error has gone. Programs that it starts get the signal as usual.
func SurviveBrokenPipe() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// Output is a Queue as a writer.
type Output struct{ *Queue[[]byte] }

// NewOutput returns an Output for w. line formats the message about lost lines.
func NewOutput(w io.Writer, line func(text string) []byte) Output {
	write := func(p []byte) error {
		_, err := w.Write(p)
		return err
	}
	return Output{New(write, line)}
}

// Write never fails and never waits.
func (o Output) Write(p []byte) (int, error) {
	o.Put(append([]byte(nil), p...))
	return len(p), nil
}
