// Package kv is the replicated key-value store: entries, the rule that decides between two writes of a key, limits,
// digests, and the comparison of two stores. Every agent has all entries. It does no I/O, and time is an argument.
//
// The newest write of a key wins (see Version). Merging is commutative, associative and idempotent, so all agents that
// have received the same entries, in any order, have the same store. A deletion is an entry, too: a tombstone. It is
// forgotten only when the store needs its room.
package kv
