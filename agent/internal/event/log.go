package event

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// DefaultLogSize is the default number of events in a Log: about two minutes of a busy cluster, and
// twice Serf's stream queue.
const DefaultLogSize = 1024

// MaxPast is the number of user events that a Log keeps for Users and Cursor.Past, as in Consul.
// Other events do not displace them.
const MaxPast = 256

// Arrival is a user event with the time at which it was appended.
type Arrival struct {
	*User
	Time time.Time
	seq  uint64
}

// ErrLogClosed is returned after the last event of a closed log.
var ErrLogClosed = errors.New("event log is closed")

// LostError means that a reader was too slow: Lost events were overwritten before it read them. It
// continues with the oldest event in the log.
type LostError struct{ Lost uint64 }

func (e *LostError) Error() string {
	return fmt.Sprintf("fell behind: %d events were lost", e.Lost)
}

// Log keeps the newest events, in order, for any number of readers. Append never waits for a
// reader. A slow reader loses events and gets a LostError with their number. Safe for concurrent
// use.
type Log struct {
	mu     sync.Mutex
	ring   []Event
	next   uint64        // sequence number of the next event; ring holds the len(ring) before it
	wake   chan struct{} // closed on the next change; nil if no reader waits
	closed bool
	past   []Arrival // the latest user events, oldest first
}

// NewLog returns a log for the newest size events. 0 or less means DefaultLogSize.
func NewLog(size int) *Log {
	if size <= 0 {
		size = DefaultLogSize
	}
	return &Log{ring: make([]Event, size)}
}

// Append adds e. After Close it does nothing.
func (l *Log) Append(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}

	if user, ok := e.(*User); ok {
		excess := max(0, len(l.past)+1-MaxPast)
		l.past = append(l.past[excess:], Arrival{User: user, Time: time.Now(), seq: l.next})
	}
	l.ring[l.next%uint64(len(l.ring))] = e
	l.next++
	l.changed()
}

// Users returns the newest user events, the oldest first.
func (l *Log) Users() []*User {
	l.mu.Lock()
	defer l.mu.Unlock()
	users := make([]*User, len(l.past))
	for i, a := range l.past {
		users[i] = a.User
	}
	return users
}

// Close ends the log. Readers can still read the events in it. Close may be called more than once.
func (l *Log) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.changed()
}

// Appended returns the number of events since the start.
func (l *Log) Appended() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next
}

// changed wakes the waiting readers. The caller holds mu.
func (l *Log) changed() {
	if l.wake != nil {
		close(l.wake)
		l.wake = nil
	}
}

// Subscribe returns a cursor for events from now on. It need not be closed.
func (l *Log) Subscribe() *Cursor {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &Cursor{log: l, next: l.next}
}

// Cursor is a reader's position in a Log. It is not safe for concurrent use.
type Cursor struct {
	log  *Log
	next uint64
	// Filter, unless nil, replaces each event. If it returns nil, the event is skipped.
	Filter func(Event) Event
}

// Position returns the value of Log.Appended at which the cursor has nothing more to read.
func (c *Cursor) Position() uint64 { return c.next }

// Past returns the latest user events before the position of the cursor, oldest first. Filter applies.
func (c *Cursor) Past() (list []Arrival) {
	c.log.mu.Lock()
	past := c.log.past // only appended to, so it can be read without the lock
	c.log.mu.Unlock()

	for _, a := range past {
		if c.Filter != nil {
			a.User, _ = c.Filter(a.User).(*User)
		}
		if a.User != nil && a.seq < c.next {
			list = append(list, a)
		}
	}
	return list
}

// Next waits for the next event. It returns a *LostError if events were lost since the last call,
// ErrLogClosed at the end of a closed log, and the error of ctx when ctx ends, even if there are
// more events.
func (c *Cursor) Next(ctx context.Context) (Event, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e, wake, err := c.read()
		if e != nil || err != nil {
			return e, err
		}

		// In both cases, the next pass of the loop finds the result.
		select {
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// TryNext is Next without waiting. Without a new event it returns nil and no error.
func (c *Cursor) TryNext() (Event, error) {
	e, _, err := c.read()
	return e, err
}

// read returns the next event, an error, or a channel that is closed when there is something to
// read.
func (c *Cursor) read() (Event, <-chan struct{}, error) {
	for {
		e, wake, err := c.readAny()
		if e == nil || c.Filter == nil {
			return e, wake, err
		}
		e = c.Filter(e)
		if e != nil {
			return e, nil, nil
		}
	}
}

// readAny returns the next event, without applying Filter. If there is none yet, it returns a
// channel that is closed on the next change. The error is a *LostError or ErrLogClosed.
func (c *Cursor) readAny() (Event, <-chan struct{}, error) {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()

	size := uint64(len(l.ring))
	if lag := l.next - c.next; lag > size {
		// The ring has overwritten unread events. Continue with its oldest one.
		c.next = l.next - size
		return nil, nil, &LostError{Lost: lag - size}
	}
	if c.next < l.next {
		e := l.ring[c.next%size]
		c.next++
		return e, nil, nil
	}

	// The reader has read everything.
	if l.closed {
		return nil, nil, ErrLogClosed
	}
	if l.wake == nil {
		l.wake = make(chan struct{})
	}
	return nil, l.wake, nil
}
