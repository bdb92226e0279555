package entries

import (
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// maxFailureOutput has room for the end of the log of a container, which shows why a deploy has failed.
const maxFailureOutput = 600

// HandlerFailure returns the output of a handler that has failed with what this agent sees of a key,
// and has not succeeded since. Without one, it returns "".
func (s *Store) HandlerFailure(key string) string {
	stamp := s.Get(key).Stamp()
	for _, r := range s.handlers.Status(key) {
		if r.Stamp.Matches(stamp) && (r.State == kvhandler.Failed || r.Again) {
			return phrase.Cut(r.Output, maxFailureOutput)
		}
	}
	return ""
}

// RetryHandlers runs the handlers of a key that have failed, without their pause.
func (s *Store) RetryHandlers(key string) { s.handlers.Retry(key) }
