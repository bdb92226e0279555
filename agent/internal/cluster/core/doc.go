// Package core is the single writer of an agent's cluster state. One goroutine takes inputs from a
// bounded inbox, passes them to the state machine of package state, publishes a new view if members
// changed, and carries out the effects. All other goroutines post inputs, send requests, or read
// the view.
//
// # Rules
//
//   - Post never blocks. It may be called with locks of other packages held.
//   - Inputs are applied in the order in which they were posted.
//   - A change is published in the view before its events are emitted.
//   - Effects run in the core's goroutine without locks, and must not block. Messages are sent by UDP
//     or queued. Slow work runs in other goroutines, and Stop waits for them.
package core
