// Package state is Serf's protocol as a pure function: an input and the time go in, the state
// changes, and effects come out (Serf reference 2). It contains the three Lamport clocks, the
// member table, recent intents, and the buffers that detect duplicate user events and queries.
//
// # Contract
//
// A State is owned by one goroutine (package core). It calls [State.Step] with one input at a time
// and carries out the returned effects in order, outside any lock. The package starts no goroutine,
// does no I/O and takes no lock. It reads no clock but [Config].WallClock, and draws randomness only
// from [Config].Rand: the same inputs at the same times give the same effects. The time of a Step
// never runs backwards between calls; the wall clock may.
//
// Step returns an error only for a rejected local request ([UserEvent], [Query], [Respond],
// [Joined], [LeaveBegin], [LocalTags]); then nothing changed. Messages of peers cause no errors:
// old, duplicate and damaged ones are dropped, with a [Log] effect where Serf logs one.
//
// Everything that depends on time (reaper, reconnector, ends of queries, delayed prune) happens in
// a [Tick]. [State.Next] returns when one is due; an extra Tick is harmless.
//
// # Ownership
//
// Inputs belong to the State from Step on and must not be modified afterwards, byte slices
// included. Effects, Members and LocalState are never modified again.
//
// # Digests
//
// Digests contain only what converges. Agents legitimately differ in the members that failed or
// left, and in old events. A hash of the whole state would never be equal. digest.go explains what
// is compared instead.
//
// # Members that left
//
// memberlist believes any member that reports another as alive. If the reported member has left,
// the state machine first asks it for a sign of life, so that it does not return by mistake. The
// state machine remembers removed members for a month.
package state
