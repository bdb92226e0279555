package entries

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Status is what an agent has of a key, as JSON for other agents.
type Status struct {
	Version  kv.Version      `json:",omitzero"` // 0 if it knows nothing of the key
	Deleted  bool            `json:",omitzero"`
	Entries  int             // in its store
	Digest   kv.Digest       // of its store
	Handlers []HandlerStatus `json:",omitempty"`
}

// HandlerStatus is the result of a handler for an entry.
type HandlerStatus struct {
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

// Status returns what this agent has of a key, or with an empty key of all entries.
func (s *Store) Status(key string) Status {
	stats := s.kv.Stats()
	status := Status{Entries: stats.Entries, Digest: stats.Digest}
	if key == "" {
		return status
	}
	e := s.kv.Get(key)
	stamp := e.Stamp()
	status.Version, status.Deleted = stamp.Version, e != nil && e.Deleted
	for _, r := range s.handlers.Status(key) {
		if !r.Stamp.Matches(stamp) {
			r.State = kvhandler.Waiting
		}
		status.Handlers = append(status.Handlers, HandlerStatus{shorten(r.Command, maxHandlerCommand), r.State, shorten(r.Output, maxHandlerOutput), r.Took})
	}
	return status
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-3], "") + "..."
}

// AnswerStatus tells another agent what this one has of a key. If the results of many handlers do
// not fit into a packet, their output is left out.
func (s *Store) AnswerStatus(_ string, key []byte, room int) ([]byte, error) {
	status := s.Status(string(key))
	body, err := json.Marshal(status)
	if room = max(room, peer.MaxPacket-wire.PeerOverhead-len(s.cfg.Self)); err != nil || len(body) <= room {
		return body, err
	}
	for i := range status.Handlers {
		status.Handlers[i].Output = ""
	}
	return json.Marshal(status)
}

// Equals reports whether a member has the same version of the key as this agent, or with an empty
// key the same entries.
func (status Status) Equals(key string, m api.KVMember) bool {
	if key == "" {
		return m.Digest == status.Digest.String()
	}
	return m.Version == uint64(status.Version)
}
