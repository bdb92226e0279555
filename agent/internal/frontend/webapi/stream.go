package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// View is the members as this agent sees them.
type View struct {
	Node     string `json:"node"` // this agent
	Revision uint64 `json:"revision"`
	// Distrust is why members may wrongly appear as failed, or "".
	Distrust string `json:"doubt,omitempty"`
	// Waits are the reasons why the agent is not ready.
	Waits []view.Waiting `json:"waits,omitempty"`
	// Members are all members. In a change, they are those that have changed, and Removed those that are gone.
	Members []Member `json:"members"`
	Removed []string `json:"removed,omitempty"`
	// External and RemovedExternal are the same for the hosts of external services.
	External        []Member `json:"external,omitempty"`
	RemovedExternal []string `json:"removed_external,omitempty"`
}

// Member is a member with its services.
type Member struct {
	Name     string            `json:"name"`
	Addr     string            `json:"addr"`
	Status   string            `json:"status"` // alive, leaving, left or failed
	Since    time.Time         `json:"since,omitzero"`
	Note     string            `json:"note,omitempty"`     // why it has the status
	Flapping bool              `json:"flapping,omitempty"` // alive, but fails too often
	Tags     map[string]string `json:"tags"`
	Services []Instance        `json:"services"`
	Serf     bool              `json:"serf,omitempty"` // runs Serf
	// Version is that of a live member's agent, or api.VersionSerf. Only requests
	// with ?versions get it; in a stream it arrives with a change.
	Version  string `json:"version,omitempty"`
	Protocol uint8  `json:"protocol"` // the version that it speaks
	// Partial means that Services has only the instances that have changed, and that none was added
	// or removed. Only the changes of a stream with ?partial have it.
	Partial bool `json:"partial,omitempty"`
}

// Instance is an instance of a service with the decision about its traffic.
type Instance struct {
	service.Instance
	State   service.State   `json:"state"`
	Traffic service.Traffic `json:"traffic"`
	Reason  string          `json:"reason,omitempty"` // empty if it is serving and active
	Share   uint32          `json:"share"`
}

// Limits of a stream.
const (
	keepAlive   = 3 * time.Second       // between two messages; the page reports a silence of 8 s
	minInterval = 50 * time.Millisecond // between two changes of members, which are combined
	maxRest     = 2 * time.Second       // after an expensive change; see restAfter
	maxDelay    = 10 * time.Second      // for a client to read a message
)

// message is a server-sent event.
type message struct {
	kind string
	id   uint64 // revision; 0: none
	data any
	last bool   // ends the stream
	text []byte // the result of encode, if several streams share the message
}

func (m message) encode() ([]byte, error) {
	if m.text != nil {
		return m.text, nil
	}
	data, err := json.Marshal(m.data)
	if err != nil {
		return nil, err
	}
	text := fmt.Appendf(nil, "event: %s\n", m.kind)
	if m.id != 0 {
		text = fmt.Appendf(text, "id: %d\n", m.id)
	}
	return fmt.Appendf(text, "data: %s\n\n", data), nil
}

// source passes messages to send until ctx ends, or send returns false.
type source func(ctx context.Context, send func(message) bool)

// stream runs each source in a goroutine, and writes their messages as server-sent events. It ends
// when the client disconnects or reads too slowly, or after a message that is marked as the last.
func stream(w http.ResponseWriter, r *http.Request, from ...source) {
	ctx, cancel := context.WithCancel(r.Context())
	messages := make(chan message)
	send := func(m message) bool {
		select {
		case messages <- m:
			return true
		case <-ctx.Done():
			return false
		}
	}

	var sources sync.WaitGroup
	for _, source := range from {
		sources.Go(func() { source(ctx, send) })
	}
	defer sources.Wait()
	defer cancel() // runs first, and ends the sources

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // or nginx holds messages back until its buffer is full

	conn := http.NewResponseController(w)
	idle := time.NewTicker(keepAlive)
	defer idle.Stop()
	for {
		var text []byte
		last := false
		select {
		case m := <-messages:
			var err error
			if text, err = m.encode(); err != nil {
				return
			}
			last = m.last
		case <-idle.C:
			text = []byte(": idle\n\n") // a comment, which keeps the connection alive
		case <-ctx.Done():
			return
		}

		_ = conn.SetWriteDeadline(time.Now().Add(maxDelay)) // fails only with the writers of tests
		if _, err := w.Write(text); err != nil {
			return
		}
		if err := conn.Flush(); err != nil || last {
			return
		}
	}
}

// maxChanges limits the entries in a message. Above it, the client must read the list again.
const maxChanges = 100

// entries sends an "entries" message with the entries that have changed, without their values, and
// without the agents' own entries. If "more" is true, the client must read the whole list again.
func (s *session) entries(ctx context.Context, send func(message) bool) {
	last, err := s.backend.KVWatchKeys(ctx, api.KVWatchRequest{}) // returns the present position

	// Only a refusal is final. Other errors, such as a conflict of two stores, are temporary.
	for !access.Denied(err) && ctx.Err() == nil {
		last, err = s.backend.KVWatchKeys(ctx, api.KVWatchRequest{Agent: last.Agent, Position: last.Position})
		changes := last.Changes
		if len(changes) == 0 && !last.Resync {
			// Avoid a busy loop: while the agent stops, KVWatchKeys returns at once.
			select {
			case <-time.After(minInterval):
			case <-ctx.Done():
			}
			continue
		}

		list := append([]api.Entry{}, changes[:min(len(changes), maxChanges)]...)
		more := last.Resync || len(changes) > maxChanges
		if !send(message{kind: "entries", data: map[string]any{"entries": list, "more": more}}) {
			return
		}
	}
}

// userEvent is a user event. Its payload is in Text if it is UTF-8, and otherwise in Payload, as base64.
type userEvent struct {
	Time    time.Time `json:"time"`
	Name    string    `json:"name"`
	LTime   uint64    `json:"ltime"`
	Text    string    `json:"text,omitempty"`
	Payload []byte    `json:"payload,omitempty"`
}

func newUserEvent(e *event.User, at time.Time) userEvent {
	out := userEvent{Time: at, Name: e.Name, LTime: uint64(e.LTime)}
	if utf8.Valid(e.Payload) {
		out.Text = string(e.Payload)
	} else {
		out.Payload = e.Payload
	}
	return out
}

// events sends each user event as "event", and "lost" if the client was too slow for some. With
// past, it first sends "past" with the latest events before them, oldest first.
func (s *session) events(past bool) source {
	return func(ctx context.Context, send func(message) bool) {
		cursor, err := s.backend.Subscribe()
		if err != nil {
			return
		}

		if past {
			list := []userEvent{}
			for _, a := range cursor.Past() {
				list = append(list, newUserEvent(a.User, a.Time))
			}
			send(message{kind: "past", data: list})
		}

		for {
			e, err := cursor.Next(ctx)
			if lost, ok := errors.AsType[*event.LostError](err); ok {
				send(message{kind: "lost", data: map[string]uint64{"events": lost.Lost}})
				continue
			}
			if err != nil {
				return
			}
			if user, ok := e.(*event.User); ok {
				send(message{kind: "event", data: newUserEvent(user, time.Now())})
			}
		}
	}
}
