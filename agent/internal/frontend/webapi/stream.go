package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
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
	// Version is that of a live member's agent, api.VersionSerf or api.VersionEarlier. Only requests
	// with ?versions get it; in a stream it arrives with a change.
	Version  string `json:"version,omitempty"`
	Protocol uint8  `json:"protocol"` // the version that it speaks
}

// Instance is an instance of a service with the decision about its traffic.
type Instance struct {
	service.Instance
	State   service.State   `json:"state"`
	Traffic service.Traffic `json:"traffic"`
	Reason  string          `json:"reason,omitempty"` // empty if it is serving and active
	Share   uint32          `json:"share"`
}

// decided is a snapshot with the instances of each member.
type decided struct {
	*view.Snapshot
	instances map[string][]Instance
	versions  map[string]string
}

func (s *session) decide(snap *view.Snapshot) decided {
	d := decide(snap)
	d.versions = s.versions.load()
	return d
}

func decide(snap *view.Snapshot) decided {
	var candidates []service.Candidate
	for _, m := range snap.Nodes() { // the page also shows members that left
		candidates = service.Selector{}.Append(candidates, m.Node(snap.Marks.Of(m.Name)), m.Registered)
	}
	instances := make(map[string][]Instance, len(snap.Members))
	for _, d := range service.SelectEach(candidates) {
		if d.State == service.StateServing && d.Traffic == service.TrafficActive {
			d.Reason = ""
		}
		instances[d.Node.Name] = append(instances[d.Node.Name], Instance{d.Instance, d.State, d.Traffic, d.Reason, d.Instance.Share()})
	}
	return decided{Snapshot: snap, instances: instances}
}

func (d decided) view() View { return change(decided{Snapshot: &view.Snapshot{}}, d) }

func (d decided) member(m *view.Member) Member {
	if m.External != nil {
		return Member{
			Name:     m.Name,
			Addr:     m.External.Address,
			Status:   m.Status.String(),
			Tags:     m.Tags,
			Services: append([]Instance{}, d.instances[m.Name]...),
		}
	}
	mark := d.Marks.Of(m.Name)
	version := ""
	if m.Status == view.StatusAlive {
		version = d.versions[m.Name]
	}
	return Member{
		Name:     m.Name,
		Addr:     m.AddrPort().String(),
		Status:   m.Status.String(),
		Since:    mark.Since,
		Note:     mark.Reason,
		Flapping: mark.Suppressed,
		Tags:     m.Tags,
		Serf:     !m.RunsGossip(),
		Protocol: m.DelegateCur,
		Version:  version,
		Services: append([]Instance{}, d.instances[m.Name]...),
	}
}

// present returns nil for an external node that has left: it is deregistered, or hidden from the caller.
func present(m *view.Member) *view.Member {
	if m != nil && m.External != nil && m.Status == view.StatusLeft {
		return nil
	}
	return m
}

// change returns what differs between two snapshots. A change of one member can change the traffic
// of others.
func change(old, next decided) View {
	v := View{
		Node:     next.Local,
		Revision: next.Rev,
		Distrust: next.Confidence.Distrust(),
		Waits:    next.Confidence.Waits(),
		Members:  []Member{},
	}
	changed := map[string]bool{}
	for was, m := range view.Changes(old.Nodes(), next.Nodes()) {
		was = present(was)
		m = present(m)
		switch {
		case was == nil, m != nil && (was.External == nil) == (m.External == nil):
		case was.External == nil:
			v.Removed = append(v.Removed, was.Name)
		default:
			v.RemovedExternal = append(v.RemovedExternal, was.Name)
		}
		if m != nil {
			changed[m.Name] = true
		}
	}
	for _, name := range next.Marks.Changed(old.Marks) {
		changed[name] = true
	}
	sameTraffic := func(a, b Instance) bool { return a.Traffic == b.Traffic }
	for _, m := range next.Nodes() {
		if present(m) == nil {
			continue
		}
		if changed[m.Name] || old.versions[m.Name] != next.versions[m.Name] ||
			!slices.EqualFunc(old.instances[m.Name], next.instances[m.Name], sameTraffic) {
			if m.External == nil {
				v.Members = append(v.Members, next.member(m))
			} else {
				v.External = append(v.External, next.member(m))
			}
		}
	}
	return v
}

// Limits of a stream.
const (
	keepAlive   = 15 * time.Second      // between two messages
	minInterval = 50 * time.Millisecond // between two changes of members, which are combined
	maxDelay    = 10 * time.Second      // for a client to read a message
)

// message is a server-sent event.
type message struct {
	kind string
	id   uint64 // revision; 0: none
	data any
	last bool // ends the stream
}

// source passes messages to send until ctx ends, or send returns false.
type source func(ctx context.Context, send func(message) bool)

// stream sends the messages of the sources until the client disconnects.
func stream(w http.ResponseWriter, r *http.Request, from ...source) {
	ctx, cancel := context.WithCancel(r.Context())
	messages := make(chan message)
	var sources sync.WaitGroup
	for _, source := range from {
		sources.Go(func() {
			source(ctx, func(m message) bool {
				select {
				case messages <- m:
					return true
				case <-ctx.Done():
					return false
				}
			})
		})
	}
	defer sources.Wait()
	defer cancel()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // or nginx holds messages back until its buffer is full
	conn := http.NewResponseController(w)
	idle := time.NewTicker(keepAlive)
	defer idle.Stop()
	for {
		text := []byte(": idle\n\n")
		last := false
		select {
		case m := <-messages:
			data, err := json.Marshal(m.data)
			if err != nil {
				return
			}
			text = fmt.Appendf(nil, "event: %s\n", m.kind)
			if m.id != 0 {
				text = fmt.Appendf(text, "id: %d\n", m.id)
			}
			text = fmt.Appendf(text, "data: %s\n\n", data)
			last = m.last
		case <-idle.C:
		case <-ctx.Done():
			return
		}
		_ = conn.SetWriteDeadline(time.Now().Add(maxDelay)) // not supported by tests
		if _, err := w.Write(text); err != nil || conn.Flush() != nil || last {
			return
		}
	}
}

// members sends a "view" with all members, then a "change" with those that have changed. After an interruption, a client gets a new
// "view".
func (s *session) members(ctx context.Context, send func(message) bool) {
	snap, newer := s.view.Watch()
	shown := s.decide(snap)
	for m := (message{kind: "view", id: snap.Rev, data: shown.view()}); send(m); {
		select {
		case <-newer:
		case <-s.versions.changed:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(minInterval):
		case <-ctx.Done():
			return
		}
		old := shown
		snap, newer = s.view.Watch()
		shown = s.decide(snap)
		m = message{kind: "change", id: snap.Rev, data: change(old, shown)}
	}
}

// maxChanges limits the entries in a message. Above it, the client must read the list again.
const maxChanges = 100

// entries sends "entries" with those that have changed, except for those of the agents themselves.
func (s *session) entries(ctx context.Context, send func(message) bool) {
	last, err := s.backend.KVWatch(ctx, api.KVWatchRequest{}) // returns the present position
	for !access.Denied(err) && ctx.Err() == nil {             // other errors end, as a conflict of two stores does
		last, err = s.backend.KVWatch(ctx, api.KVWatchRequest{Agent: last.Agent, Position: last.Position})
		changes := last.Changes
		all := last.Resync
		if len(changes) == 0 && !all {
			select { // the store of an agent that stops returns at once
			case <-time.After(minInterval):
			case <-ctx.Done():
			}
			continue
		}
		list := []api.Entry{}
		for _, e := range changes[:min(len(changes), maxChanges)] {
			e.Value = nil
			list = append(list, e)
		}
		if !send(message{kind: "entries", data: map[string]any{"entries": list, "more": all || len(changes) > maxChanges}}) {
			return
		}
	}
}

// userEvent is a user event. The payload is text, or base64 if it is none.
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
			if lost := (*event.LostError)(nil); errors.As(err, &lost) {
				send(message{kind: "lost", data: map[string]uint64{"events": lost.Lost}})
			} else if err != nil {
				return
			} else if user, ok := e.(*event.User); ok {
				send(message{kind: "event", data: newUserEvent(user, time.Now())})
			}
		}
	}
}
