// Package receipt records how this agent handled recent user events and queries: whether one
// arrived, and the result of each handler. The core and package handler report to it.
package receipt

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// DefaultSize is the default number of events in a Store. That is at least one second at the
// highest rate a cluster carries, and usually hours.
const DefaultSize = 4096

// ID identifies a user event in the whole cluster.
type ID struct {
	LTime lamport.Time
	Hash  [8]byte // first bytes of the SHA-256 of name and payload
}

// IDOf returns an event's ID.
func IDOf(e *event.User) ID {
	text := make([]byte, 0, 16+len(e.Name)+len(e.Payload))
	text = binary.AppendUvarint(text, uint64(len(e.Name)))
	text = append(text, e.Name...)
	text = append(text, e.Payload...)
	sum := sha256.Sum256(text)
	return ID{LTime: e.LTime, Hash: [8]byte(sum[:8])}
}

// Final reports whether a receipt can no longer change.
func Final(r api.EventReceipt) bool {
	switch r.Status {
	case api.ReceiptMissing, api.ReceiptWaiting, api.ReceiptRunning:
		return false
	}

	// A receipt has the status failed as soon as one handler fails, while others may still run.
	return !slices.ContainsFunc(r.Handlers, func(run api.HandlerRun) bool {
		return run.State == api.HandlerQueued || run.State == api.HandlerRunning
	})
}

// Store holds the receipts. Safe for concurrent use; no method blocks for long.
type Store struct {
	size    int
	queries queries

	mu      sync.Mutex
	byID    map[ID]*record
	records []*record // in order of arrival; a ring once it is full
	arrived int       // number of events since the start
	// Events reach the handlers in order. So a waiting event is lost or superseded once a later one
	// has reached them.
	lastHanded int                // record.number of the last event without coalescing that reached them
	newest     map[string]*record // the newest event with coalescing that did, by name
}

type record struct {
	id       ID
	number   int // in order of arrival
	name     string
	position event.Position
	coalesce bool
	lost     bool             // it was dropped before it reached the handlers
	outdated bool             // it arrived after a newer event of its name
	handed   bool             // it reached the handlers
	runs     []api.HandlerRun // in the order of the configuration
}

var _ interface {
	Handed(event.Event, []string)
	Started(event.Event, string)
	Ended(event.Event, string, time.Duration, error, string)
	Dropped(event.Event, string)
} = (*Store)(nil) // handler.Watch

// NewStore returns an empty Store for size events. 0 or less means DefaultSize.
func NewStore(size int) *Store {
	if size <= 0 {
		size = DefaultSize
	}
	return &Store{size: size, byID: map[ID]*record{}, newest: map[string]*record{}}
}

// Heard records an event that arrived. Events must be reported in the order in which they go to the
// handlers.
func (t *Store) Heard(e *event.User) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := IDOf(e)
	if known := t.byID[id]; known != nil {
		if e.Stamp.Repeats(known.position.Stamp) {
			known.position = e.Position()
			known.outdated = false
		}
		return
	}

	r := &record{id: id, number: t.arrived, name: e.Name, position: e.Position(), coalesce: e.Coalesce}
	if len(t.records) < t.size {
		t.records = append(t.records, r)
	} else {
		// The ring is full, so the event replaces the oldest one.
		slot := t.arrived % t.size
		oldest := t.records[slot]
		delete(t.byID, oldest.id)
		if t.newest[oldest.name] == oldest {
			delete(t.newest, oldest.name)
		}
		t.records[slot] = r
	}
	t.arrived++
	t.byID[id] = r
}

// Gone marks a waiting event as lost.
func (t *Store) Gone(e *event.User) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.byID[IDOf(e)]; r != nil && !r.handed {
		r.lost = true
	}
}

// Superseded marks a waiting event as replaced by a newer one.
func (t *Store) Superseded(e *event.User) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.byID[IDOf(e)]; r != nil {
		r.outdated = true
	}
}

// Handed records that a user event or a query has reached the handlers with these commands, which
// are now queued. It implements handler.Watch.
func (t *Store) Handed(e event.Event, commands []string) {
	if q, ok := e.(*event.Query); ok {
		t.queries.handed(q, commands)
	}
	u, ok := e.(*event.User)
	if !ok {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.byID[IDOf(u)]
	if r == nil || r.lost {
		return
	}
	for _, command := range commands {
		r.runs = append(r.runs, api.HandlerRun{Command: command, State: api.HandlerQueued})
	}
	r.handed = true

	// Find needs this to recognise earlier events that will never reach the handlers.
	if !r.coalesce {
		t.lastHanded = max(t.lastHanded, r.number)
	} else if !r.before(t.newest[r.name]) {
		t.newest[r.name] = r
	}
}

// before reports whether the event is older than another one, which may be nil.
func (r *record) before(other *record) bool { return other != nil && r.position.Before(other.position) }

// Started implements handler.Watch.
func (t *Store) Started(e event.Event, command string) {
	t.change(e, command, api.HandlerQueued, func(r *api.HandlerRun) { r.State = api.HandlerRunning })
}

// Dropped implements handler.Watch.
func (t *Store) Dropped(e event.Event, command string) {
	t.change(e, command, api.HandlerQueued, func(r *api.HandlerRun) { r.State = api.HandlerDropped })
}

// Ended implements handler.Watch.
func (t *Store) Ended(e event.Event, command string, took time.Duration, err error, output string) {
	t.change(e, command, api.HandlerRunning, func(r *api.HandlerRun) {
		r.State = api.HandlerOK
		r.Took = api.Duration(took)
		r.Output = strings.Clone(phrase.Cut(output, maxText))
		if err == nil {
			return
		}
		r.State = api.HandlerFailed
		r.Error = err.Error()
		var exit interface{ ExitCode() int }
		if errors.As(err, &exit) {
			r.Exit = exit.ExitCode()
		}
	})
}

// change updates the first run of the command that is in the given state.
func (t *Store) change(e event.Event, command, state string, f func(*api.HandlerRun)) {
	if q, ok := e.(*event.Query); ok {
		t.queries.change(q, command, state, f)
	}
	u, ok := e.(*event.User)
	if !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if rec := t.byID[IDOf(u)]; rec != nil {
		changeRun(rec.runs, command, state, f)
	}
}

func changeRun(runs []api.HandlerRun, command, state string, f func(*api.HandlerRun)) {
	for i := range runs {
		if r := &runs[i]; r.Command == command && r.State == state {
			f(r)
			return
		}
	}
}

// Find returns the receipt of an event or a query, without the name of the member.
func (t *Store) Find(id ID) api.EventReceipt {
	if r, ok := t.queries.find(id); ok {
		return r
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	rec := t.byID[id]
	if rec == nil {
		return api.EventReceipt{Status: api.ReceiptMissing, Handlers: []api.HandlerRun{}}
	}

	if t.replaced(rec) {
		return t.receiptOfReplaced(rec)
	}
	return t.ownReceipt(rec)
}

// replaced reports whether a newer event of its name keeps an event from the handlers. The caller
// holds mu.
func (t *Store) replaced(rec *record) bool {
	held := rec.coalesce && !rec.handed && !rec.lost
	return rec.outdated || (held && rec.before(t.newest[rec.name]))
}

// ownReceipt returns the receipt of an event that was not replaced. The caller holds mu.
func (t *Store) ownReceipt(rec *record) api.EventReceipt {
	r := api.EventReceipt{Handlers: append([]api.HandlerRun{}, rec.runs...)}
	switch {
	case rec.lost:
		r.Status = api.ReceiptLost
	case rec.handed:
		r.Status = statusOf(rec.runs)
	case !rec.coalesce && rec.number < t.lastHanded:
		// A later event has reached the handlers, so this one was dropped.
		r.Status = api.ReceiptLost
	default:
		r.Status = api.ReceiptWaiting
	}
	return r
}

// receiptOfReplaced returns the result of the next repeat of a replaced event. Without a repeat, no
// handler gets its payload, so it counts as skipped. The caller holds mu.
func (t *Store) receiptOfReplaced(rec *record) api.EventReceipt {
	var repeat *record
	status := api.ReceiptSkipped
	for _, other := range t.records {
		if other.name != rec.name || other.before(rec) || t.replaced(other) {
			continue
		}
		if other.id.Hash == rec.id.Hash && (repeat == nil || other.before(repeat)) {
			repeat = other
		}
		if other.handed && len(other.runs) == 0 { // handlers select events by name, so none has missed it
			status = api.ReceiptNoHandler
		}
	}
	if repeat == nil {
		return api.EventReceipt{Status: status, Handlers: []api.HandlerRun{}}
	}

	r := t.ownReceipt(repeat)
	if r.Status == api.ReceiptOK {
		r.Status = api.ReceiptSuperseded
	}
	return r
}

// statusOf returns the status of an event that reached the handlers.
func statusOf(runs []api.HandlerRun) string {
	in := func(states ...string) bool {
		return slices.ContainsFunc(runs, func(run api.HandlerRun) bool { return slices.Contains(states, run.State) })
	}
	switch {
	case in(api.HandlerFailed, api.HandlerDropped):
		return api.ReceiptFailed
	case in(api.HandlerQueued, api.HandlerRunning):
		return api.ReceiptRunning
	case len(runs) == 0:
		return api.ReceiptNoHandler
	default:
		return api.ReceiptOK
	}
}

// maxText is the maximum length of a command, an error or a line of output in a receipt, in bytes.
const maxText = 160
