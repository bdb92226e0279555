// Package kv is the replicated key-value store: entries, the rule that decides between two writes
// of a key, limits, digests, and the comparison of two stores. Every agent has all entries. It does
// no I/O, and time is an argument.
//
// The newest write of a key wins (see Version). Merging is commutative, associative and idempotent,
// so all agents that have received the same entries, in any order, have the same store. A deletion
// is an entry, too: a tombstone. It is forgotten only when the store needs its room.
//
// # Versions and deletions
//
// Equal versions are reissued. Two writers can choose the same version. An agent that replaces the
// loser stores the winner one version higher, and all agents do that alike. So handlers, watches
// and conditional writes notice the change.
//
// A missing entry does not prove a deletion. An agent drops an entry that a peer lacks only if the
// peer has forgotten tombstones from the time that the agent was away, and must have known the
// entry. All agents forget the tombstones that one of them has forgotten, or their digests would
// differ forever. Tombstones that are ahead of the clock get extra room, not an earlier end:
// returning agents read deletions from versions (ahead.go).
//
// # Messages
//
// The status and the definition of an instance are one entry. Two entries could arrive apart.
// Instead, the message of a changed status leaves out the definition (tail.go). An agent that lacks
// the definition reads it as an announcement, and fetches the entry.
//
// A pushed entry of an operator names its store (bound.go), in the same way. Only the writer sends
// to all members: a forwarded message can differ from the received one, so its bytes do not show
// whose it is.
package kv
