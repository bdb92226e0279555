// Package trust assesses how reliable an agent's view of its cluster is: whether the agent is
// probably isolated, and which members flap. It is pure: events and times go in, assessments come
// out. The agent feeds it, and package view publishes the assessments.
//
// # When an agent is isolated
//
// There are two signs. Each of them is enough.
//
// Silence: no other member gave a sign of life for Config.Quiet, although at least two members
// should. A sign of life is any packet, and any accepted connection. In a healthy cluster there are
// several in each probe interval. Right after half of the members failed there are fewer, because
// most probes go to failed members. In simulations with twenty members, up to five intervals
// without any were common then, and ten never occurred. So the agent sets Quiet to ten probe
// intervals.
//
// Minority: more members have an open loss than are left, this agent included. A loss is settled when
// half of the members answer a Poll after it, or when it has led to no isolation within Burst. So hosts
// that go one by one cause no isolation. In a partition, the smaller part sees this sign, and the larger
// part never does. It lasts until the members return or are removed. A loss that this agent has not
// measured counts for ten minutes (Memory).
//
// If the host of a member refuses a connection, the network works and only that agent is gone. Such
// members count neither as silent nor as lost, unless service ports of lost members accept. So the
// end of many agents with their services is not mistaken for a partition. If many hosts lose power
// at once, the two cannot be distinguished. The result is then "isolated", because wrongly reporting
// that no member is there does more harm. With only one other member there is never a result: it is
// as likely gone as this agent is isolated.
//
// A firewall that rejects packets causes refusals, too. So a refusal explains silence only if other
// members were still heard after it, or if the silence began when a host closed the watch connection.
//
// After a restart, the agent knows from its snapshot which members were alive. Until they are seen
// again, they count as vanished at the start, and as silent. So an agent that restarts in the
// smaller part of a partition is isolated too.
//
// Time in which this process did not run (stopped, or a suspended machine) does not count as
// silence. An isolation ends Config.Quiet after its signs are gone, because the members return one
// by one.
//
// # When a member is suppressed
//
// As in RFC 2439: each return from failed adds 1 to a penalty, which halves every Damping.HalfLife.
// Above Damping.Suppress the member counts as flapping, until the penalty has fallen to
// Damping.Reuse. A leave and a new join add nothing. Neither does a failure during a drain or
// maintenance, or while this agent was isolated, paused or overloaded.
//
// # When a member is held
//
// While its loss is open, for at most Config.HoldLimit. Once two polls have missed most members,
// DecideHolds decides about each instance. After a settled loss, LastInstanceHolds holds instances
// only if they are most of their service, or its last ones. If only the agent of the last ones has
// stopped, that lasts until Config.StoppedLimit. For agents that do not measure, see Hold.
package trust
