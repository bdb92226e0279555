package client

import "github.com/gossip/gossip/agent/api"

// checksKeys reports whether an agent has api.CommandCheckKey. A trial would close the connection
// of a Serf agent or of release 28bc16d. All later releases have the command, and the section "kv".
func checksKeys(stats api.Stats) bool {
	_, ok := stats["kv"]
	return ok
}

// The stream filter for lost events, and its record.
const filterDropped = api.FilterDropped //nolint:staticcheck // still supported

type droppedRecord = api.DroppedRecord //nolint:staticcheck // still supported

// droppedByAgent returns the number of lost events that a record reports.
func droppedByAgent(record any) uint64 {
	if r, ok := record.(*droppedRecord); ok {
		return r.Dropped
	}
	return 0
}
