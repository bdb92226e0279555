package client

import "github.com/gossip/gossip/agent/api"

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
