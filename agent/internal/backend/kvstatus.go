package backend

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// kvStatus compares what the members have with what this agent has.
func (b *Backend) kvStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	if err := b.cfg.Entries.Ready(); err != nil {
		return api.KVStatusResponse{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, min(max(req.Wait, streamWait), api.MaxReceiptWait))
	defer cancel()
	defer context.AfterFunc(b.life, cancel)()
	resp := api.KVStatusResponse{}
	var names []string
	snap := b.cfg.View.Load()
	for _, m := range snap.Members {
		switch m.Status {
		case view.StatusAlive:
			names = append(names, m.Name)
		case view.StatusFailed:
			resp.Failed = append(resp.Failed, m.Name)
		}
	}
	if snap.Confidence.Isolated {
		resp.Isolated = snap.Confidence.Distrust()
	}
	resp.Members = b.askEntries(ctx, req, names)
	if slices.ContainsFunc(resp.Members, func(m api.KVMember) bool { return m.OtherStore != nil }) {
		resp.Store = new(b.cfg.Entries.Own())
	}
	resp.Entry = b.cfg.Entries.Stored(req.Key)
	resp.OK = resp.Isolated == "" && !replaced(req, resp.Entry)
	for _, m := range resp.Members {
		failed := slices.ContainsFunc(m.Handlers, func(h api.KVHandler) bool {
			return h.State == string(kvhandler.Failed) || req.Handled && h.State != string(kvhandler.Done)
		})
		resp.OK = resp.OK && !failed && m.Conflict == "" && (m.Status == api.KVSame || m.Status == api.KVUnknown)
	}
	return resp, nil
}

// replaced reports whether an entry, which may be nil, is not the one that a request waits for.
func replaced(req api.KVStatusRequest, e *api.Entry) bool {
	return req.Version != 0 && (e == nil || e.Version != req.Version)
}

// replica is the state of one member.
type replica struct {
	api.KVMember
	has          entries.Holding
	ignoresMarks bool
}

// askEntries returns the states of members. The entries of this agent can change in the meantime.
// Then members that had the same before are asked again: equal to this agent at different times does
// not mean equal.
func (b *Backend) askEntries(ctx context.Context, req api.KVStatusRequest, names []string) []api.KVMember {
	until := time.Now().Add(req.Wait)
	over := func() bool { return !time.Now().Before(until) || replaced(req, b.cfg.Entries.Stored(req.Key)) }
	replicas := make([]replica, len(names))
	for i, name := range names {
		replicas[i].Name = name
	}
	open := pointers(replicas)
	for pause := firstPause; ; pause = backOff(pause, 0) {
		peer.AskAll(ctx, open, peer.Survey{Again: backOff}, func(ctx context.Context, _ int, m *replica) bool {
			return b.askEntry(ctx, req, m) || over()
		})
		own := b.cfg.Entries.Holding(req.Key)
		open = slices.DeleteFunc(open, func(m *replica) bool {
			return req.Once || m.Status != api.KVSame || own.Equals(m.has)
		})
		if len(open) == 0 || over() || life.Sleep(ctx, pause) != nil {
			break
		}
	}
	for _, m := range open {
		m.Status = api.KVOther
	}
	members := make([]api.KVMember, len(replicas))
	for i, m := range replicas {
		members[i] = m.KVMember
	}
	b.markOtherStores(members)
	return members
}

// askEntry fills in the state of one member. It reports whether waiting would not change it.
func (b *Backend) askEntry(ctx context.Context, req api.KVStatusRequest, m *replica) (final bool) {
	reply, err := b.cfg.Cluster.Call(ctx, m.Name, peer.KindEntry, []byte(req.Key), peer.Options{Tries: 1, Wait: answerWait})
	switch {
	case peer.Unsupported(err):
		m.Status = api.KVUnknown
		return true
	case err != nil:
		m.Status = api.KVSilent
		return false
	}
	var theirs entries.Status
	if err := json.Unmarshal(reply.Body, &theirs); err != nil {
		m.Status = api.KVSilent
		return true
	}
	m.has, m.ignoresMarks = theirs.Holding(req.Key), ignoresMarks(reply)
	m.Failing = theirs.Failing
	m.FailingKey = theirs.FailingKey
	m.Unsaved = theirs.Unsaved
	m.Problems = theirs.Problems
	m.Conflict = theirs.Conflict
	m.Entries, m.Digest, m.Version, m.Handlers = theirs.Entries, theirs.Digest.String(), uint64(theirs.Version), nil
	handled := true
	for _, h := range theirs.Handlers {
		m.Handlers = append(m.Handlers, api.KVHandler{
			Command: h.Command,
			State:   string(h.State),
			Output:  h.Output,
			Took:    api.Duration(h.Took),
		})
		handled = handled && h.State == kvhandler.Done
	}
	switch {
	case b.cfg.Entries.Holding(req.Key).Equals(m.has):
		m.Status = api.KVSame
	case req.Key != "" && (theirs.Version == 0 || theirs.Deleted):
		m.Status = api.KVMissing
	default:
		m.Status = api.KVOther
	}
	return m.Status == api.KVSame && (handled || !req.Handled)
}

// streamWait is the time limit for a TCP request and its answer.
const streamWait = 3 * time.Second

// EntryIndex is the index of a key or a prefix.
type EntryIndex = entries.Index

// ShortVersion returns a version of an entry in the unit of EntryIndex.Content.
func ShortVersion(version uint64) uint64 { return kv.Version(version).Short() }
