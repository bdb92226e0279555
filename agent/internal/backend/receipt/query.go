package receipt

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
)

// maxQueries is the number of queries in a Store. They have their own room, so that a client that
// polls does not displace the receipts of user events.
const maxQueries = 1024

// QueryID returns a query's ID.
func QueryID(q *event.Query) ID {
	return ID{LTime: q.LTime, Hash: [8]byte(binary.BigEndian.AppendUint32([]byte("qury"), q.ID))}
}

// queries has the handlers of recent queries.
type queries struct {
	mu    sync.Mutex
	runs  map[ID][]api.HandlerRun
	order []ID // oldest first
}

// handed records that handlers are queued for a query. If there is no room, the oldest query goes.
func (t *queries) handed(q *event.Query, commands []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.runs == nil {
		t.runs = map[ID][]api.HandlerRun{}
	}

	id := QueryID(q)
	runs, known := t.runs[id]
	for _, command := range commands {
		runs = append(runs, api.HandlerRun{Command: command, State: api.HandlerQueued})
	}
	t.runs[id] = runs

	if !known {
		t.order = append(t.order, id)
	}
	if len(t.order) > maxQueries {
		delete(t.runs, t.order[0])
		t.order = t.order[1:]
	}
}

func (t *queries) change(q *event.Query, command, state string, f func(*api.HandlerRun)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	changeRun(t.runs[QueryID(q)], command, state, f)
}

func (t *queries) find(id ID) (api.EventReceipt, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	runs, ok := t.runs[id]
	return api.EventReceipt{Status: statusOf(runs), Handlers: slices.Clone(runs)}, ok
}
