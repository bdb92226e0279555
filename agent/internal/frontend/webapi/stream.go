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
	// Version is that of a live member's agent, or api.VersionSerf. Only requests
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

// trafficSnapshot is a snapshot with the traffic decision for each instance, and the version of each agent.
// Both maps are by the name of the member.
type trafficSnapshot struct {
	*view.Snapshot
	instances map[string][]Instance
	versions  map[string]string
}

func (s *session) decide(snap *view.Snapshot) trafficSnapshot {
	d := decide(snap)
	d.versions = s.versions.load()
	return d
}

// decide computes which instances of a snapshot get traffic.
func decide(snap *view.Snapshot) trafficSnapshot {
	var candidates []service.Candidate
	for _, m := range snap.Nodes() { // the page also shows members that left
		candidates = service.Selector{}.Append(candidates, m.Node(snap.Marks.Of(m.Name)), m.Registered)
	}

	instances := make(map[string][]Instance, len(snap.Members))
	for _, d := range service.SelectEach(candidates) {
		if d.State == service.StateServing && d.Traffic == service.TrafficActive {
			d.Reason = ""
		}
		instance := Instance{d.Instance, d.State, d.Traffic, d.Reason, d.Instance.Share()}
		instances[d.Node.Name] = append(instances[d.Node.Name], instance)
	}
	return trafficSnapshot{Snapshot: snap, instances: instances}
}

// view returns all members, as the change from an empty snapshot.
func (d trafficSnapshot) view() View { return change(trafficSnapshot{Snapshot: &view.Snapshot{}}, d) }

// member converts a member or an external node for the API. Services is never nil, and only a live
// member has a version.
func (d trafficSnapshot) member(m *view.Member) Member {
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

// change returns the nodes that differ between two snapshots, as an update for the client. A node that
// is itself unchanged is included if its traffic differs, which the change of another node can cause.
func change(old, next trafficSnapshot) View {
	v := View{
		Node:     next.Local,
		Revision: next.Rev,
		Distrust: next.Confidence.Distrust(),
		Waits:    next.Confidence.Waits(),
		Members:  []Member{},
	}

	// Find the nodes that are removed or changed. Members and external nodes are separate lists, so
	// a node that changes its kind is removed from its old list.
	isMember := func(m *view.Member) bool { return m != nil && m.External == nil }
	isExternal := func(m *view.Member) bool { return m != nil && m.External != nil }
	changed := map[string]bool{}
	for was, m := range view.Changes(old.Nodes(), next.Nodes()) {
		// A deregistered external node counts as absent (nil).
		was = present(was)
		m = present(m)
		if isMember(was) && !isMember(m) {
			v.Removed = append(v.Removed, was.Name)
		}
		if isExternal(was) && !isExternal(m) {
			v.RemovedExternal = append(v.RemovedExternal, was.Name)
		}
		if m != nil {
			changed[m.Name] = true
		}
	}
	for _, name := range next.Marks.Changed(old.Marks) {
		changed[name] = true
	}

	// Send the changed nodes, and those whose version or traffic has changed.
	sameTraffic := func(a, b Instance) bool { return a.Traffic == b.Traffic }
	for _, m := range next.Nodes() {
		if present(m) == nil {
			continue
		}
		unchanged := !changed[m.Name] &&
			old.versions[m.Name] == next.versions[m.Name] &&
			slices.EqualFunc(old.instances[m.Name], next.instances[m.Name], sameTraffic)
		if unchanged {
			continue
		}
		if m.External == nil {
			v.Members = append(v.Members, next.member(m))
		} else {
			v.External = append(v.External, next.member(m))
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

// members sends a "view" with all members, and then a "change" whenever members or their versions
// have changed. After an interruption, a client gets a new "view".
func (s *session) members(ctx context.Context, send func(message) bool) {
	snap, newer := s.view.Watch()
	shown := s.decide(snap)
	if !send(message{kind: "view", id: snap.Rev, data: shown.view()}) {
		return
	}

	for {
		// Wait for a change.
		select {
		case <-newer:
		case <-s.versions.changed:
		case <-ctx.Done():
			return
		}

		// Pause, so that changes in quick succession become one message.
		select {
		case <-time.After(minInterval):
		case <-ctx.Done():
			return
		}

		old := shown
		snap, newer = s.view.Watch()
		shown = s.decide(snap)
		if !send(message{kind: "change", id: snap.Rev, data: change(old, shown)}) {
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
