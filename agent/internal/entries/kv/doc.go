// Package kv is the replicated key-value store: entries, the rule that decides between two writes of a key, limits,
// digests, and the comparison of two stores. Every agent has all entries. It does no I/O, and time is an argument.
//
// The newest write of a key wins (see Version). Merging is commutative, associative and idempotent, so all agents that
// have received the same entries, in any order, have the same store. A deletion is an entry, too: a tombstone. It is
// forgotten after a time that is longer than any agent is expected to be away.
package kv
