package receipt

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"sort"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/lamport"
)

// Encode returns the request for the event's receipt: Lamport time and hash.
func (id ID) Encode() []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(id.LTime)), id.Hash[:]...)
}

// DecodeID decodes the result of ID.Encode.
func DecodeID(b []byte) (ID, error) {
	if len(b) != 16 {
		return ID{}, fmt.Errorf("a receipt request has 16 bytes, not %d", len(b))
	}
	return ID{LTime: lamport.Time(binary.BigEndian.Uint64(b)), Hash: [8]byte(b[8:])}, nil
}

// Encode returns a receipt as JSON, so that later versions can add fields, in at most limit bytes.
// Long texts are cut. If runs must be left out, successful ones go first.
func Encode(r api.EventReceipt, limit int) ([]byte, error) {
	r.Handlers = slices.Clone(r.Handlers)
	for i := range r.Handlers {
		run := &r.Handlers[i]
		run.Command, run.Error, run.Output = shorten(run.Command), shorten(run.Error), shorten(run.Output)
	}
	b, err := json.Marshal(r)
	if err == nil && len(b) > limit {
		sort.SliceStable(r.Handlers, func(i, j int) bool { return rank(r.Handlers[i].State) < rank(r.Handlers[j].State) })
	}
	for err == nil && len(b) > limit && len(r.Handlers) > 0 {
		r.Handlers = r.Handlers[:len(r.Handlers)-1]
		r.More++
		b, err = json.Marshal(r)
	}
	return b, err
}

// rank orders states by importance.
func rank(state string) int {
	return slices.Index([]string{api.HandlerQueued, api.HandlerRunning, api.HandlerFailed, api.HandlerDropped, api.HandlerOK}, state)
}
