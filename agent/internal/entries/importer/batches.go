package importer

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
)

// Limits of one request. Agents accept 1 MiB, and each entry has up to 180 bytes of field names
// and numbers.
const (
	batchCount    = 2000
	batchBytes    = 900 << 10
	batchOverhead = 200
)

// Batches splits entries into parts that fit into a request.
func Batches(entries []api.Entry) iter.Seq[[]api.Entry] {
	return func(yield func([]api.Entry) bool) {
		start := 0
		size := 0
		for i, e := range entries {
			need := batchOverhead + len(e.Key) + len(e.Value) + len(e.Writer)
			if i-start == batchCount || size+need > batchBytes {
				if !yield(entries[start:i]) {
					return
				}
				start = i
				size = 0
			}
			size += need
		}
		if start < len(entries) {
			yield(entries[start:])
		}
	}
}

// WriteWhenAllowed repeats a write while other clients use up the write rate.
func WriteWhenAllowed(ctx context.Context, cl *client.Client, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	for {
		resp, err := cl.KVChange(ctx, req)
		if !errors.Is(err, api.ErrWriteRate) {
			return resp, err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return resp, ctx.Err()
		}
	}
}

// WriteBatch adds the values and deletions of batch to req, and sends req. An entry that has no
// value, and only marks its key as protected, needs a request of its own afterwards.
func (p *Plan) WriteBatch(
	ctx context.Context, cl *client.Client, batch []api.Entry, req api.KVWriteRequest,
) (api.KVWriteResponse, error) {
	var marks []string
	for _, e := range batch {
		w := api.KVWrite{Key: e.Key, Value: e.Value, Flags: e.Flags, Protect: e.Protected, Delete: e.Deleted}
		if p.Versions != nil { // write only if the key still has the version that the plan has seen
			w.If = new(p.Versions[e.Key])
		}
		if onlyMark(e) {
			marks = append(marks, e.Key)
		} else {
			req.Writes = append(req.Writes, w)
		}
	}

	resp, err := WriteWhenAllowed(ctx, cl, req)
	if err != nil {
		return resp, err
	}

	// Each mark waits for the members, and for the marks before it.
	answers, err := pipeline.Map(marks, func(key string) (api.KVProtectResponse, error) {
		waiting, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		return cl.KVProtect(waiting, api.KVProtectRequest{Key: key})
	})
	for _, mark := range answers {
		resp.Warnings = append(resp.Warnings, mark.Warnings...)
	}
	return resp, err
}

// confirmTimeout limits the wait for one batch. The agent gives up much sooner, unless a member is
// still fetching the entries.
const confirmTimeout = 10 * time.Minute

// Confirm waits until another member has the agent's present entries for the keys of an import. It
// also covers those that needed no write: an earlier attempt may have left them only on this host.
func Confirm(ctx context.Context, cl *client.Client, entries []api.Entry) error {
	keys := make([]api.Entry, len(entries)) // without their values, more of them fit into a batch
	for i, e := range entries {
		keys[i].Key = e.Key
	}

	for batch := range Batches(keys) {
		var req api.KVWriteRequest
		for _, e := range batch {
			req.Confirm = append(req.Confirm, e.Key)
		}
		waiting, cancel := context.WithTimeout(ctx, confirmTimeout)
		resp, err := cl.KVChange(waiting, req)
		cancel()
		if err := cmp.Or(err, resp.Err()); err != nil {
			return err
		}
	}
	return nil
}
