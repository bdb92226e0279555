package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/kv"
	"github.com/gossip/gossip/agent/internal/kvhandler"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

const (
	// maxKVResponse is about how many bytes of values one response has.
	maxKVResponse = 4 << 20
	// saveWait is how long a write waits for the disk.
	saveWait = 2 * time.Second
)

// KVWrite changes entries and sends the changes to the other members. It waits until they are saved
// on this host.
func (a *Agent) KVWrite(ctx context.Context, req api.KVWriteRequest) (resp api.KVWriteResponse, err error) {
	var writes []kv.Write
	for _, w := range req.Writes {
		if !w.Prefix {
			writes = append(writes, kv.Write{Key: w.Key, Value: w.Value, Flags: w.Flags, Delete: w.Delete, If: (*kv.Version)(w.If)})
			continue
		}
		if !w.Delete || w.If != nil {
			return resp, errors.New("a prefix can only be deleted, and without a condition")
		}
		a.kv.Each(w.Key, "", func(e *kv.Entry) bool {
			if !e.Deleted && !kv.Reserved(e.Key) {
				writes = append(writes, kv.Write{Key: e.Key, Delete: true})
			}
			return true
		})
	}
	entries, err := a.writeEntries(ctx, writes)
	if err != nil {
		return resp, err
	}
	a.kv.sync.Spread(entries...)
	resp.Entries = make([]api.Entry, len(entries))
	for i, e := range entries {
		resp.Entries[i] = entry(e, false)
	}
	if a.kv.file == nil && len(entries) > 0 {
		a.kv.volatile.Do(func() {
			a.log.Warn("entries are only in memory, and lost if all agents stop at the same time; set data_dir")
		})
	}
	if a.kv.file != nil {
		ctx, cancel := context.WithTimeout(ctx, saveWait)
		defer cancel()
		if err := a.kv.file.Flush(ctx); errors.Is(err, context.DeadlineExceeded) {
			resp.Unsaved = fmt.Sprintf("the disk has not finished after %v", saveWait)
		} else if err != nil {
			resp.Unsaved = err.Error()
		}
	}
	return resp, nil
}

// writeEntries changes the store when it is the turn of the write.
func (a *Agent) writeEntries(ctx context.Context, writes []kv.Write) (entries []*kv.Entry, err error) {
	if len(writes) == 0 {
		return nil, nil
	}
	if err = a.awaitTurn(ctx, writes); err == nil {
		entries, err = a.kv.Write(a.host.Now(), writes...)
	}
	if _, conditional := errors.AsType[*kv.VersionError](err); err != nil && !conditional {
		a.kv.mu.Lock()
		a.kv.rejected++
		a.kv.mu.Unlock()
		metrics.IncrCounter([]string{"gossip", "kv", "rejected"}, 1)
	}
	return entries, err
}

const (
	// maxTurnWait is how long a write above the rate may wait.
	maxTurnWait = time.Second
	// rateWarningPause is the minimum time between two warnings about the rate.
	rateWarningPause = time.Minute
)

// awaitTurn applies the write rate. Writes above it wait in the order of their arrival. So a client
// that writes in a loop becomes slow, and other clients wait for a moment only. Many entries in one
// request count as far as the rate allows, so that an import is possible.
func (a *Agent) awaitTurn(ctx context.Context, writes []kv.Write) error {
	now := time.Now()
	s := a.kv
	s.mu.Lock()
	wait, ok := s.writes.Reserve(now, 1, maxTurnWait)
	s.writes.Drain(now, float64(len(writes)-1))
	warn := wait > 0 && now.Sub(s.warned) > rateWarningPause
	if warn {
		s.warned = now
	}
	if wait > 0 && ok {
		s.delayed++
	}
	s.mu.Unlock()
	if warn {
		a.log.Warn("clients write more entries than kv_write_rate allows; their writes are delayed", "key", writes[0].Key)
	}
	switch {
	case !ok:
		return api.ErrWriteRate
	case wait == 0:
		return nil
	}
	metrics.IncrCounter([]string{"gossip", "kv", "delayed"}, 1)
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// entry converts an entry for RPC.
func entry(e *kv.Entry, data bool) api.Entry {
	out := api.Entry{
		Key: e.Key, Size: len(e.Value), Version: uint64(e.Version), Created: uint64(e.Created), Time: e.Version.Time(),
		Writer: e.Writer, Flags: e.Flags, Deleted: e.Deleted,
	}
	if data {
		out.Value = e.Value
	}
	return out
}

// hidden reports whether a key is left out of a list. The agents' own keys are listed only if the
// prefix selects them.
func hidden(prefix, key string) bool { return kv.Reserved(key) && !kv.Reserved(prefix) }

// KVList reads entries.
func (a *Agent) KVList(_ context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	resp := api.KVListResponse{Entries: []api.Entry{}}
	if !req.Prefix {
		if e := a.kv.Get(req.Key); e != nil {
			resp.Index = uint64(e.Version)
			if !e.Deleted {
				resp.Entries = append(resp.Entries, entry(e, !req.NoData))
			}
		}
		return resp, nil
	}
	if req.After == "" { // before reading, so that a client that waits for a newer index misses nothing
		resp.Index = uint64(a.kv.Index(req.Key))
	}
	size := 0
	a.kv.Each(req.Key, req.After, func(e *kv.Entry) bool {
		if e.Deleted || hidden(req.Key, e.Key) {
			return true
		}
		if size += len(e.Key) + 100; !req.NoData {
			size += len(e.Value)
		}
		if resp.More = size > maxKVResponse && len(resp.Entries) > 0; resp.More {
			return false
		}
		resp.Entries = append(resp.Entries, entry(e, !req.NoData))
		return true
	})
	return resp, nil
}

// KVWatch waits for changes.
func (a *Agent) KVWatch(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	resp := api.KVWatchResponse{Agent: a.kv.run, Position: a.kv.Changes()}
	if req.Agent != a.kv.run || req.Position > resp.Position {
		resp.Resync = true
		return resp, nil
	}
	if req.Wait <= 0 || req.Wait > api.MaxKVWait {
		req.Wait = api.MaxKVWait
	}
	ctx, cancel := context.WithTimeout(ctx, req.Wait)
	defer cancel()
	defer context.AfterFunc(a.life, cancel)()
	w := a.kv.Watch(req.Prefix)
	w.MaxBytes = maxKVResponse
	w.Continue(req.Position)
	changes, all, _ := w.Next(ctx) // the error means that the time is over
	resp.Position = w.Position()
	if resp.Resync = all; all {
		return resp, nil
	}
	for _, e := range changes {
		if !hidden(req.Prefix, e.Key) {
			resp.Changes = append(resp.Changes, entry(e, true))
		}
	}
	return resp, nil
}

// KVHistory returns the latest versions of an entry.
func (a *Agent) KVHistory(_ context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	resp := api.KVHistoryResponse{Entries: []api.Entry{}}
	for _, e := range a.kv.History(req.Key) {
		resp.Entries = append(resp.Entries, entry(e, true))
	}
	return resp, nil
}

// KVFreeze stops the writes of users on all agents, or allows them again.
func (a *Agent) KVFreeze(_ context.Context, req api.KVFreezeRequest) (resp api.Done, err error) {
	var entries []*kv.Entry
	if req.Frozen {
		entries, err = a.kv.Freeze(a.host.Now(), req.Reason)
	} else {
		entries, err = a.kv.Thaw(a.host.Now())
	}
	a.kv.sync.Spread(entries...)
	return resp, err
}

// entryStatus is what an agent has of a key, as JSON for other agents.
type entryStatus struct {
	Version  kv.Version      `json:",omitzero"` // 0 if it knows nothing of the key
	Deleted  bool            `json:",omitzero"`
	Entries  int             // in its store
	Digest   kv.Digest       // of its store
	Handlers []handlerStatus `json:",omitempty"`
}

type handlerStatus struct {
	Command string
	State   kvhandler.State
	Output  string        `json:",omitempty"`
	Took    time.Duration `json:",omitempty"`
}

// Lengths in bytes to which texts of handlers are shortened for other agents.
const (
	maxHandlerCommand = 100
	maxHandlerOutput  = 250
)

func (a *Agent) entryStatus(key string) entryStatus {
	stats := a.kv.Stats()
	s := entryStatus{Entries: stats.Entries, Digest: stats.Digest}
	if key == "" {
		return s
	}
	if e := a.kv.Get(key); e != nil {
		s.Version, s.Deleted = e.Version, e.Deleted
	}
	for _, r := range a.kv.handlers.Status(key) {
		if r.Version != s.Version {
			r.State = kvhandler.Waiting
		}
		s.Handlers = append(s.Handlers, handlerStatus{shorten(r.Command, maxHandlerCommand), r.State, shorten(r.Output, maxHandlerOutput), r.Took})
	}
	return s
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-3], "") + "..."
}

// answerEntry tells another agent what this one has of a key. If the results of many handlers do
// not fit into a packet, their output is left out.
func (a *Agent) answerEntry(_ string, key []byte, room int) ([]byte, error) {
	s := a.entryStatus(string(key))
	body, err := json.Marshal(s)
	if room = max(room, peer.MaxPacket-wire.PeerOverhead-len(a.cfg.NodeName)); err != nil || len(body) <= room {
		return body, err
	}
	for i := range s.Handlers {
		s.Handlers[i].Output = ""
	}
	return json.Marshal(s)
}

// KVStatus compares what the members have with what this agent has.
func (a *Agent) KVStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, min(max(req.Wait, streamWait), api.MaxReceiptWait))
	defer cancel()
	defer context.AfterFunc(a.life, cancel)()
	resp := api.KVStatusResponse{OK: true, Members: []api.KVMember{}}
	for _, m := range a.view.Load().Members {
		switch m.Status {
		case view.StatusAlive:
			resp.Members = append(resp.Members, api.KVMember{Name: m.Name})
		case view.StatusFailed:
			resp.Failed = append(resp.Failed, m.Name)
		}
	}
	a.askEntries(ctx, req, resp.Members)
	if e := a.kv.Get(req.Key); e != nil {
		own := entry(e, false)
		resp.Entry = &own
	}
	for _, m := range resp.Members {
		failed := slices.ContainsFunc(m.Handlers, func(h api.KVHandler) bool {
			return h.State == string(kvhandler.Failed) || req.Handled && h.State != string(kvhandler.Done)
		})
		resp.OK = resp.OK && !failed && (m.Status == api.KVSame || m.Status == api.KVUnknown)
	}
	return resp, nil
}

// askEntries fills in the states of the members. The entries of this agent can change in the
// meantime. Then members that had the same before are asked again: equal to this agent at different
// times does not mean equal.
func (a *Agent) askEntries(ctx context.Context, req api.KVStatusRequest, members []api.KVMember) {
	until := time.Now().Add(req.Wait)
	expired := func() bool { return !time.Now().Before(until) }
	open := make([]*api.KVMember, len(members))
	for i := range members {
		open[i] = &members[i]
	}
	repeat(ctx, func() bool {
		var asking sync.WaitGroup
		for _, m := range open {
			asking.Go(func() {
				repeat(ctx, func() bool { return a.askEntry(ctx, req, m) || expired() })
			})
		}
		asking.Wait()
		own := a.entryStatus(req.Key)
		open = slices.DeleteFunc(open, func(m *api.KVMember) bool { return m.Status != api.KVSame || own.equals(req.Key, *m) })
		return len(open) == 0 || expired()
	})
	for _, m := range open {
		m.Status = api.KVOther
	}
}

// equals reports whether a member has the same version of the key as this agent, or with an empty
// key the same entries.
func (s entryStatus) equals(key string, m api.KVMember) bool {
	if key == "" {
		return m.Digest == s.Digest.String()
	}
	return m.Version == uint64(s.Version)
}

// askEntry fills in the state of one member. It reports whether waiting would not change it.
func (a *Agent) askEntry(ctx context.Context, req api.KVStatusRequest, m *api.KVMember) (final bool) {
	reply, err := a.askWithFallback(ctx, m.Name, kindEntry, []byte(req.Key), peer.Options{Tries: 1, Wait: receiptAnswer})
	switch {
	case errors.Is(err, peer.ErrStock), errors.Is(err, peer.ErrUnknownKind):
		m.Status = api.KVUnknown
		return true
	case err != nil:
		m.Status = api.KVSilent
		return false
	}
	var theirs entryStatus
	if err := json.Unmarshal(reply.Body, &theirs); err != nil {
		m.Status = api.KVUnknown
		return true
	}
	own := a.entryStatus(req.Key)
	m.Entries, m.Digest, m.Version, m.Handlers = theirs.Entries, theirs.Digest.String(), uint64(theirs.Version), nil
	handled := true
	for _, h := range theirs.Handlers {
		m.Handlers = append(m.Handlers, api.KVHandler{Command: h.Command, State: string(h.State), Output: h.Output, Took: api.Duration(h.Took)})
		handled = handled && h.State == kvhandler.Done
	}
	switch {
	case own.equals(req.Key, *m):
		m.Status = api.KVSame
	case req.Key != "" && (theirs.Version == 0 || theirs.Deleted):
		m.Status = api.KVMissing
	default:
		m.Status = api.KVOther
	}
	return m.Status == api.KVSame && (handled || !req.Handled)
}
