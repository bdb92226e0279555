package entries

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// A client repeats a write that has no copy yet. A new version would run the handlers again, and on a
// slow link, no attempt would ever be confirmed. So a repeat only waits for the first attempt.

// repeatTime is how long after a failed attempt an equal write counts as its repeat.
const repeatTime = 10 * time.Minute

// uncopiedWrites has the single writes that have failed for lack of a copy. Safe for concurrent use.
type uncopiedWrites struct {
	mu    sync.Mutex
	byKey map[string]uncopiedWrite
}

type uncopiedWrite struct {
	version  kv.Version
	failedAt time.Time
}

func (w uncopiedWrite) expired() bool { return time.Since(w.failedAt) > repeatTime }

// note records the result of a request.
func (u *uncopiedWrites) note(resp api.KVWriteResponse) {
	if len(resp.Entries) != 1 {
		return
	}
	e := resp.Entries[0]

	u.mu.Lock()
	defer u.mu.Unlock()
	if resp.Uncopied == "" {
		delete(u.byKey, e.Key)
		return
	}
	if u.byKey == nil {
		u.byKey = map[string]uncopiedWrite{}
	}
	maps.DeleteFunc(u.byKey, func(_ string, w uncopiedWrite) bool { return w.expired() })
	u.byKey[e.Key] = uncopiedWrite{kv.Version(e.Version), time.Now()}
}

func (u *uncopiedWrites) has(e *kv.Entry) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	w, ok := u.byKey[e.Key]
	return ok && w.version == e.Version && !w.expired()
}

// isRepeat reports whether a request would only write an entry again that still lacks its copy.
func (s *Store) isRepeat(req api.KVWriteRequest) bool {
	if len(req.Writes) != 1 || req.Force {
		return false
	}
	w := req.Writes[0]
	e := s.kv.Get(w.Key)
	if w.Delete || w.Protect || e == nil || e.Deleted {
		return false
	}
	conditionHolds := w.If == nil || *w.If == uint64(e.Version)
	return s.uncopied.has(e) && conditionHolds && w.Flags == e.Flags && bytes.Equal(w.Value, e.Value)
}
