package rpc

import (
	"context"
	"iter"
	"slices"
	"strings"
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
	members, err := c.openFeed("", req.Failover, req.External, req.AllSites)
	if err != nil {
		return answer{err: err}
	}
	local, err := c.backend.View()
	if err != nil {
		return answer{err: err}
	}

	ctx, st, err := c.addStream(seq, ordinaryStream)
	if err != nil {
		return answer{err: err}
	}
	return answer{afterReply: func() {
		c.tasks.Go(func() {
			defer c.removeStream(seq, st)
			c.streamChanges(ctx, seq, members, local, req)
		})
	}}
}

// streamChanges sends the records of a watch until it ends. There is no queue: it compares the
// snapshot that the client has with the newest one, so a slow client gets merged changes.
func (c *conn) streamChanges(ctx context.Context, seq uint64, members feed, local *view.Store, req api.WatchRequest) {
	wanted := newSelection(req)
	sent := &view.Snapshot{}
	var suspects []string
	var heartbeat <-chan time.Time // restarts with each record; nil if the client wants none
	due := true                    // the first record and heartbeats are sent even without a change

	for ctx.Err() == nil {
		snap, changed := members()
		var suspectsChanged <-chan struct{} // nil if the client wants none
		if req.Suspects {
			before := suspects
			suspects, suspectsChanged = local.WatchSuspects(snap)
			due = due || !slices.Equal(suspects, before)
		}

		for record := range wanted.records(sent, snap, req, due) {
			if !record.More {
				record.Suspects = suspects
			}
			if !c.sendRecord(seq, record) {
				return
			}
			if req.Heartbeat > 0 {
				heartbeat = time.After(max(req.Heartbeat, api.MinHeartbeat))
			}
		}
		sent = snap
		due = false

		select {
		case <-changed.Local: // compare again
		case <-changed.Sites: // compare again
		case <-suspectsChanged: // compare again
		case <-heartbeat:
			due = true
		case <-ctx.Done(): // ends the loop
		}
	}
}

// selection has the services of a watch.
type selection struct {
	names map[string]bool // nil means all
	// lowerNames has the names in lower case if the watch asks for any case.
	lowerNames map[string]bool
	// failover is compared without case, because the instance of a tag such as role=WEB gets the
	// priority of these services.
	failover []string
}

func newSelection(req api.WatchRequest) selection {
	if req.AllServices {
		return selection{}
	}
	s := selection{names: map[string]bool{}, lowerNames: map[string]bool{}, failover: req.Failover}
	for _, name := range req.Services {
		s.names[name] = true
		if req.AnyCase {
			s.lowerNames[strings.ToLower(name)] = true
		}
	}
	return s
}

func (s selection) has(i *service.Instance) bool {
	if s.names == nil || s.names[i.Name] || s.lowerNames[strings.ToLower(i.Name)] {
		return true
	}
	return slices.ContainsFunc(s.failover, func(name string) bool { return strings.EqualFold(name, i.Name) })
}

// records yields the changes from one snapshot to another. Each record has about recordItems members
// and instances, and all but the last have More set. If neither the members nor the reliability of the
// list (Confidence) have changed, it yields a record only if always is set.
func (s selection) records(old, next *view.Snapshot, req api.WatchRequest, always bool) iter.Seq[api.WatchRecord] {
	return func(yield func(api.WatchRecord) bool) {
		record := api.WatchRecord{Revision: next.Rev}
		items := 0
		promisedMore := false // a record had More set, so the client waits for a last one
		for was, is := range changedMembers(old, next, req) {
			if items >= recordItems {
				record.More = true
				if !yield(record) {
					return
				}
				record = api.WatchRecord{Revision: next.Rev}
				items = 0
				promisedMore = true
			}

			if is == nil {
				record.Removed = append(record.Removed, was.Name)
				items++
			} else {
				items += s.addMember(&record, was, is, old, next, req)
			}
		}

		confidenceChanged := next.Confidence.Confidence != old.Confidence.Confidence
		if always || promisedMore || items > 0 || confidenceChanged {
			record.Confidence = confidence(next)
			yield(record)
		}
	}
}

// addMember adds a new or changed member to a record, unless this client would see no difference. The
// record gets only the member's new and changed instances, and the IDs of its removed ones. The result
// is the number of members and instances that were added.
//
// was and is are the versions of the member in the snapshots old and next. was is nil for a new member.
func (s selection) addMember(
	record *api.WatchRecord, was, is *view.Member, old, next *view.Snapshot, req api.WatchRequest,
) (items int) {
	var before api.Member
	if was != nil {
		before = toWatched(was, old, req)
	}
	after := toWatched(is, next, req)
	changed, gone := s.diff(before.Registered, after.Registered)

	// The instances have been compared, so leave them out when comparing the member itself.
	before.Registered = nil
	after.Registered = nil
	if len(changed) == 0 && len(gone) == 0 && after.Equal(&before) {
		// Equal ignores the checks of the node, which only an export to another site has.
		nodeChecksChanged := req.Export && !was.SameChecks(is)
		if !nodeChecksChanged {
			return 0
		}
	}

	if len(gone) > 0 {
		if record.Deregistered == nil {
			record.Deregistered = map[string][]string{}
		}
		record.Deregistered[after.Name] = gone
	}
	after.Registered = changed
	record.Members = append(record.Members, after)
	if req.Export {
		addDetails(record, after, is.Own)
	}
	return 1 + len(changed) + len(gone)
}

// toWatched returns a member with its mark, as the client of a watch gets it.
func toWatched(m *view.Member, snap *view.Snapshot, req api.WatchRequest) api.Member {
	mark := snap.Marks.Of(m.Name)
	if req.Export {
		mark = mark.Exported(m)
	}
	return view.ToAPI(m, mark)
}

// addDetails adds what only another site needs: the checks of the member's instances, and those of
// the node itself, which are in own unless that is nil.
func addDetails(record *api.WatchRecord, m api.Member, own *service.Instance) {
	if record.Details == nil {
		record.Details = map[string][]api.InstanceDetail{}
		record.NodeChecks = map[string]api.NodeChecks{}
	}
	if own != nil {
		record.NodeChecks[m.Name] = api.NodeChecks{
			Instance: *own,
			Details:  api.InstanceDetail{Detail: own.Detail, Results: own.Results},
		}
	}
	for _, i := range m.Registered {
		record.Details[m.Name] = append(record.Details[m.Name], api.InstanceDetail{
			Detail:  i.Detail,
			Results: i.Results,
		})
	}
}

// changedMembers yields the old and the new version of each changed node that a request selects. A
// version is nil if its snapshot lacks the node, or if the request does not select it there.
func changedMembers(old, next *view.Snapshot, req api.WatchRequest) iter.Seq2[*view.Member, *view.Member] {
	selected := func(m *view.Member) *view.Member {
		switch {
		case m == nil:
			return nil
		case m.External != nil && !req.External:
			return nil
		case req.Export:
			return m.Exported()
		}
		return m
	}

	return func(yield func(was, is *view.Member) bool) {
		for was, is := range view.NodeChanges(old, next) {
			was = selected(was)
			is = selected(is)
			if was == nil && is == nil {
				continue
			}
			if !yield(was, is) {
				return
			}
		}
	}
}

// diff compares the selected instances of two lists that are sorted by ID. It returns those that are
// new or changed in next, and the IDs of those that next lacks.
func (s selection) diff(old, next []service.Instance) (changed []service.Instance, gone []string) {
	for len(old)+len(next) > 0 {
		switch {
		case len(old) > 0 && !s.has(&old[0]): // not selected
			old = old[1:]
		case len(next) > 0 && !s.has(&next[0]): // not selected
			next = next[1:]
		case len(next) == 0, len(old) > 0 && old[0].ID < next[0].ID: // the lowest ID is only in old
			gone = append(gone, old[0].ID)
			old = old[1:]
		case len(old) == 0, next[0].ID < old[0].ID: // it is only in next
			changed = append(changed, next[0])
			next = next[1:]
		default: // it is in both
			if !old[0].Equal(next[0]) {
				changed = append(changed, next[0])
			}
			old = old[1:]
			next = next[1:]
		}
	}
	return changed, gone
}
