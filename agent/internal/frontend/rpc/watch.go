package rpc

import (
	"context"
	"iter"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// recordItems is the number of members and instances at which a record of a watch is full.
const recordItems = 1000

// startWatch sends the state, and then its changes.
func (c *conn) startWatch(seq uint64, req api.WatchRequest) answer {
	if err := c.backend.SeeServices(req.Services...); err != nil {
		return answer{err: err}
	}
	members, err := c.backend.View()
	if err != nil {
		return answer{err: err}
	}
	ctx, st, err := c.addStream(seq, false)
	if err != nil {
		return answer{err: err}
	}
	return answer{then: func() {
		c.tasks.Go(func() {
			defer c.removeStream(seq, st)
			c.streamChanges(ctx, seq, members, req)
		})
	}}
}

// streamChanges has no queue: it compares the snapshot that the client has with the newest one.
func (c *conn) streamChanges(ctx context.Context, seq uint64, members *view.Store, req api.WatchRequest) {
	wanted, sent := newSelection(req), &view.Snapshot{}
	var heartbeat <-chan time.Time
	for due := true; ctx.Err() == nil; {
		snap, changed := members.Watch()
		for record := range wanted.records(sent, snap, req.External, due) {
			if !c.record(seq, record) {
				return
			}
			if req.Heartbeat > 0 {
				heartbeat = time.After(max(req.Heartbeat, api.MinHeartbeat))
			}
		}
		sent, due = snap, false
		select {
		case <-changed:
		case <-heartbeat:
			due = true
		case <-ctx.Done():
		}
	}
}

// selection has the names of the services of a watch; nil means all.
type selection map[string]bool

func newSelection(req api.WatchRequest) selection {
	if req.AllServices {
		return nil
	}
	s := selection{}
	for _, name := range req.Services {
		s[name] = true
	}
	return s
}

func (s selection) has(i *service.Instance) bool { return s == nil || s[i.Name] }

// records yields the changes from one snapshot to another. If there are none, it yields a record
// only with always.
func (s selection) records(old, next *view.Snapshot, external, always bool) iter.Seq[api.WatchRecord] {
	return func(yield func(api.WatchRecord) bool) {
		record, items := api.WatchRecord{Revision: next.Rev}, 0
		for was, is := range changedMembers(old, next, external) {
			if items >= recordItems {
				if record.More = true; !yield(record) {
					return
				}
				record, items, always = api.WatchRecord{Revision: next.Rev}, 0, true
			}
			if is == nil {
				record.Removed, items = append(record.Removed, was.Name), items+1
				continue
			}
			var before api.Member
			if was != nil {
				before = view.ToAPI(was, old.Marks.Of(was.Name))
			}
			m := view.ToAPI(is, next.Marks.Of(is.Name))
			changed, gone := s.diff(before.Registered, m.Registered)
			before.Registered, m.Registered = nil, changed
			if len(gone) > 0 {
				if record.Deregistered == nil {
					record.Deregistered = map[string][]string{}
				}
				record.Deregistered[m.Name] = gone
			} else if m.Equal(&before) {
				continue
			}
			record.Members, items = append(record.Members, m), items+1+len(changed)+len(gone)
		}
		if always || items > 0 || next.Confidence.Confidence != old.Confidence.Confidence {
			record.Confidence = confidence(next)
			yield(record)
		}
	}
}

// changedMembers is view.Changes, and also yields the members of which only the mark differs.
func changedMembers(old, next *view.Snapshot, external bool) iter.Seq2[*view.Member, *view.Member] {
	return func(yield func(was, is *view.Member) bool) {
		for was, is := range view.Changes(listed(old, external), listed(next, external)) {
			if !yield(was, is) {
				return
			}
		}
		for _, name := range next.Marks.Changed(old.Marks) {
			was, _ := old.Member(name)
			if is, ok := next.Member(name); ok && was == is && !yield(was, is) {
				return
			}
		}
	}
}

// diff compares the selected instances of two lists that are sorted by ID.
func (s selection) diff(old, next []service.Instance) (changed []service.Instance, gone []string) {
	for len(old)+len(next) > 0 {
		switch {
		case len(old) > 0 && !s.has(&old[0]):
			old = old[1:]
		case len(next) > 0 && !s.has(&next[0]):
			next = next[1:]
		case len(next) == 0 || len(old) > 0 && old[0].ID < next[0].ID:
			gone, old = append(gone, old[0].ID), old[1:]
		case len(old) == 0 || next[0].ID < old[0].ID:
			changed, next = append(changed, next[0]), next[1:]
		default:
			if !old[0].Equal(next[0]) {
				changed = append(changed, next[0])
			}
			old, next = old[1:], next[1:]
		}
	}
	return changed, gone
}
