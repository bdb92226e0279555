package entries

import (
	"encoding/json"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Status is what an agent has of a key, as JSON for other agents.
type Status struct {
	Version  kv.Version      `json:",omitzero"` // 0 if it knows nothing of the key
	Sum      uint32          `json:",omitzero"` // see kv.Stamp
	Deleted  bool            `json:",omitzero"`
	Entries  int             // in its store
	Digest   kv.Digest       // of its store
	Handlers []HandlerStatus `json:",omitempty"`

	// Without a key; see api.KVMember.
	Failing    int      `json:",omitzero"`
	FailingKey string   `json:",omitempty"`
	Unsaved    string   `json:",omitempty"`
	Problems   []string `json:",omitempty"`
	Conflict   string   `json:",omitempty"`

	// The other fields are not about the store. The backend adds them, so that 'gossip status' needs
	// no further request to each member.
	DNS           []api.Finding `json:",omitempty"`
	BlockedEvents int           `json:",omitzero"`
	// Open means that it accepts changes without a token.
	Open bool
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

// Status returns this agent's version of a key, and the results of its handlers. With an empty key,
// it returns the problems of the whole store instead.
func (s *Store) Status(key string) Status {
	stats := s.kv.Stats()
	status := Status{Entries: stats.Entries, Digest: stats.Digest}
	if key == "" {
		status.Failing, status.FailingKey = s.handlers.Failing()
		status.Problems = append(s.handlers.Stuck(), s.Problems()...)
		if err := s.Conflict(); err != nil {
			status.Conflict = err.Error()
		}
		if _, err := s.Saved(); err != nil {
			status.Unsaved = phrase.Cut(err.Error(), maxHandlerOutput)
		}
		return status
	}

	e := s.kv.Get(key)
	stamp := e.Stamp()
	status.Version = stamp.Version
	status.Sum = stamp.Sum
	status.Deleted = e != nil && e.Deleted

	for _, r := range s.handlers.Status(key) {
		switch {
		case r.Blocked != "": // show what the handler waits for
			r.Output = r.Blocked
		case !r.Stamp.Matches(stamp): // the result is for another version
			r.State = kvhandler.Waiting
			r.Output = ""
		case r.Again: // a retry counts as failed until it succeeds
			r.State = kvhandler.Failed
		}
		status.Handlers = append(status.Handlers, HandlerStatus{
			Command: phrase.Cut(r.Command, maxHandlerCommand),
			State:   r.State,
			Output:  phrase.Cut(r.Output, maxHandlerOutput),
			Took:    r.Took,
		})
	}
	return status
}

// Handlers describes the entry handlers of this agent for other agents.
func (s *Store) Handlers() (list []api.KVReader) {
	for _, spec := range s.handlers.Specs() {
		list = append(list, api.KVReader{Command: phrase.Cut(spec.Command, maxHandlerCommand), Prefixes: spec.Prefixes})
	}
	return list
}

// AnswerStatus answers another agent's question for the Status of a key.
func (s *Store) AnswerStatus(_ string, key []byte, room int) ([]byte, error) {
	return s.EncodeStatus(s.Status(string(key)), room)
}

// EncodeStatus returns a status as JSON. It may take room bytes, or one packet if that is more.
func (s *Store) EncodeStatus(status Status, room int) ([]byte, error) {
	return status.encode(max(room, peer.MaxPacket-wire.PeerOverhead-len(s.cfg.Self)))
}

// encode returns the status as JSON. If that is longer than room, the last findings about DNS are
// left out. Then the output of the handlers is left out, and only one problem remains: the conflict of
// the store if there is one, or else the first.
func (status Status) encode(room int) ([]byte, error) {
	body, err := json.Marshal(status)
	for err == nil && len(body) > room && len(status.DNS) > 0 {
		status.DNS = status.DNS[:len(status.DNS)-1]
		body, err = json.Marshal(status)
	}
	if err != nil || len(body) <= room {
		return body, err
	}

	for i := range status.Handlers {
		status.Handlers[i].Output = ""
	}
	status.FailingKey = phrase.Cut(status.FailingKey, maxHandlerCommand)
	if status.Conflict != "" {
		status.Conflict = phrase.Cut(status.Conflict, 2*maxHandlerOutput)
		status.Problems = nil
	}
	if len(status.Problems) > 0 {
		status.Problems = []string{phrase.Cut(status.Problems[0], 2*maxHandlerOutput)}
	}
	return json.Marshal(status)
}

// Holding is what agents compare: the entry of a key, or with an empty key all entries.
type Holding struct {
	stamp  kv.Stamp
	digest kv.Digest
}

// Holding returns what the agent of a status has.
func (status Status) Holding(key string) Holding {
	if key == "" {
		return Holding{digest: status.Digest}
	}
	return Holding{stamp: kv.Stamp{Version: status.Version, Sum: status.Sum}}
}

// Holding returns what this agent has.
func (s *Store) Holding(key string) Holding {
	if key == "" {
		return Holding{digest: s.kv.Digest()}
	}
	return Holding{stamp: s.kv.Get(key).Stamp()}
}

// Equals reports whether two agents have the same.
func (h Holding) Equals(other Holding) bool {
	return h.digest == other.digest && h.stamp.Matches(other.stamp)
}

// Stored returns the entry that this agent compares with the others, without its value, or nil.
func (s *Store) Stored(key string) *api.Entry {
	e := s.kv.Get(key)
	if e == nil {
		return nil
	}
	return new(ToAPI(e, withoutValue))
}

// Frozen reports whether the writes of users are stopped.
func (s *Store) Frozen() bool { return s.kv.Frozen() != nil }

// Own describes the store of this agent.
func (s *Store) Own() api.Store {
	own := api.Store{Member: s.cfg.Self, ID: s.admission.ID().Name, Entries: s.kv.Stats().Entries}
	if last := s.kv.LastWrite(); last > 1 {
		own.LastWrite = last.Time()
	}
	return own
}

// Differs starts a comparison with a member that has other entries. It never blocks.
func (s *Store) Differs(member string) { s.cfg.Repairs.Differs(member) }
