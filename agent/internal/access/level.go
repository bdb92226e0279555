// Package access decides what a client of the agent may do: by a token, a client certificate, or
// the default for clients without either.
//
// Tokens are in a file of the agent, or in entries of the cluster (tokens_cluster.go). Exports and
// imports of entries never contain them. A backup saves the lines that client.TokenExport returns,
// as they are. A restore passes them to client.TokenImport, first with DryRun to show the changes.
// That adds missing tokens and revocations, also in a frozen store, and never replaces a token or
// undoes a revocation.
//
// A revocation is an entry, not a deletion. Tombstones expire, and versions depend on clocks. So
// _token/NAME/HASH stays for good, and wins over every token with that hash (tokens_cluster.go). An
// agent uses these tokens only after it has compared its store, because a saved one may lack
// revocations.
package access

import (
	"fmt"
	"slices"
)

// Level is what a client may do. Each level includes those before it.
type Level uint8

// The levels.
const (
	None    Level = iota
	Read          // members, services, entries, metrics
	Write         // also change services and entries
	Operate       // also events, queries, members and keys
)

var names = []string{"none", "read", "write", "operate"}

func (l Level) String() string { return names[l] }

// ParseLevel reads the name of a level.
func ParseLevel(name string) (Level, error) {
	for i, n := range names {
		if n == name {
			return Level(i), nil //nolint:gosec // four names
		}
	}
	return None, fmt.Errorf("unknown level %q: use none, read, write or operate", name)
}

// Discover is a value of the setting default_level, and no level of tokens or certificates. It allows
// what DNS shows to all users, the state of the cluster, and the names of keys. It is Read without
// the values of entries, without events, and without the right to register a load balancer.
//
// It is a limit on Read, because tokens are stored with their level, and the last release must
// accept all of them. A request for values is refused whole, because a template would take a
// shorter list for deletions. Errors that can quote a value, such as those of templates, are
// hidden, too.
const Discover = "discover"

// ParseDefault reads a value of default_level.
func ParseDefault(name string) (level Level, discoverOnly bool, err error) {
	if name == Discover {
		return Read, true, nil
	}
	level, err = ParseLevel(name)
	return level, false, err
}

// Levels returns the names of the levels.
func Levels() []string { return slices.Clone(names) }

// CheckHeader marks the HTTP requests of health checks. A client of level Write can register a check
// that calls the agent from its own host, so these requests get at most Read without a token.
const CheckHeader = "X-Gossip-Check"

// ScopedCheckHeader marks the requests of checks that a token with a scope has registered. They get
// no level without a token, because the output of a check shows the answer.
const ScopedCheckHeader = "X-Gossip-Scoped-Check"
