package rpc

import "github.com/gossip/gossip/agent/api"

// The stream filter for lost events, and its record.
const filterDropped = api.FilterDropped //nolint:staticcheck // still supported

type droppedRecord = api.DroppedRecord //nolint:staticcheck // still supported
