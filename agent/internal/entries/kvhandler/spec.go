package kvhandler

import (
	"strings"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/event/handler"
)

// Spec is a configured handler.
type Spec = handler.EntrySpec

// commonPrefix returns a prefix that all keys of a handler have.
func commonPrefix(s Spec) string {
	if len(s.Prefixes) == 1 {
		return s.Prefixes[0]
	}
	return ""
}

// matches reports whether the handler runs for a key. The agents' own keys need a prefix of their own.
func matches(s Spec, key string) bool {
	for _, prefix := range s.Prefixes {
		if strings.HasPrefix(key, prefix) && !kv.Hidden(prefix, key) {
			return true
		}
	}
	return false
}

// RunsFor reports whether a handler with these prefixes runs for a key.
func RunsFor(prefixes []string, key string) bool { return matches(Spec{Prefixes: prefixes}, key) }
