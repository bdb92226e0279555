// Package mlprivate has everything that the agent assumes of memberlist, and that memberlist does
// not promise. Other packages use only memberlist's public API and the functions here.
//
// Each heading below is one assumption. The test of that name, such as TestAssumptionTickerOrder,
// checks it against the real library. [CreateList] returns [ErrUnsupported] if the private fields,
// the number of tickers or the form of labels differ. The rest shows only in traffic, so only the
// tests check it.
//
// # PrivateFields
//
// Memberlist has the fields nodes, nodeMap, nodeTimers, nodeLock, awareness, broadcasts, tickers
// and tickerLock.
//   - Reason: the next six assumptions use them.
//   - Upstream hook: those of the six.
//
// # NodeTable
//
// The fields nodes and nodeMap have the state and the incarnation of each node. memberlist calls
// NotifyAlive or NotifyLeave with nodeLock held when it applies an alive or a dead message.
//   - Reason: agents compare incarnations, and distinguish a leave from a failure.
//   - Upstream hook: an iterator over all nodes, with state and incarnation.
//
// # SuspicionTimers
//
// The keys of the field nodeTimers are the suspected members. memberlist queues a message when a
// suspicion begins or ends, and calls NumNodes of that queue only while it has messages.
//   - Reason: load balancers act on suspicions, and an idle agent must not poll for them.
//   - Upstream hook: a delegate for suspicions.
//
// # HealthScore
//
// ApplyDelta of the field awareness changes the health score, which lengthens probes.
//   - Reason: an overloaded agent must wait longer before its first probe fails.
//   - Upstream hook: a setter for the health score.
//
// # LiveSuspicion
//
// memberlist reads the multipliers from the caller's Config for each suspicion, under nodeLock.
//   - Reason: an overloaded agent gives members more time to refute.
//   - Upstream hook: a callback for the timeout of a suspicion.
//
// # MemberQueue
//
// The field broadcasts has the messages about members, and its NumNodes can be replaced.
//   - Reason: in a mass start each join is sent once, and a new member repeats only its own.
//   - Upstream hook: a queue that the caller passes in Config.
//
// # TickerOrder
//
// There are two tickers: first that of probes, then that of gossip rounds.
//   - Reason: a mass start stops the probes, and slows the rounds.
//   - Upstream hook: setters for both intervals.
//
// # GossipRounds
//
// With a peer, each round calls GetBroadcasts, with [Framing.RoundRoom] if memberlist has nothing
// to send. A ping carries queued messages after its own.
//   - Reason: the calls reveal pauses of the process, and pings spread changes at once.
//   - Upstream hook: a callback for each round, and a method that starts one.
//
// # LogTexts
//
// The lines of [LogKind] keep their words. That of a failure precedes NotifyLeave.
//   - Reason: only the log reports failed probes, suspicions, refutations and wrong keys.
//   - Upstream hook: a delegate for these events.
//
// # ErrorTexts
//
// Join returns a multierror with the texts that [CauseOf] knows, or with that of the connection's
// error. The refusal to remove the primary key keeps its words, too. The Terraform provider reads
// them in the answers of remote agents, and cannot import this package.
//   - Reason: users get advice, and a peer with another key is asked less often.
//   - Upstream hook: exported errors, wrapped with %w.
//
// # JoinAddress
//
// Join accepts "name/host:port", and splits it at the first slash.
//   - Reason: the agent reconnects to members by name, as Serf does.
//   - Upstream hook: a Join that takes an Address.
//
// # EmptyList
//
// A memberlist whose AliveDelegate refuses all nodes, even its own, can still exchange state.
//   - Reason: the agent must read the members of a peer without merging two clusters.
//   - Upstream hook: a function that only fetches the state of a peer.
//
// # MemberMessages
//
// Alive, suspect and dead messages keep their types and fields.
//   - Reason: the agent reports crashes at once, and sends single members to peers.
//   - Upstream hook: methods that suspect, fail and announce a node.
//
// # PacketForms
//
// Packets keep their forms of label, encryption, checksum, compression, compound and user message.
//   - Reason: events skip memberlist's queues, and its costly compression and cipher set-up.
//   - Upstream hook: an exported codec for packets.
//
// # StreamForms
//
// Streams keep their forms of label, encryption, compression and error. memberlist writes each
// message with one call, and limits its time with SetDeadline.
//   - Reason: other clusters get a reason, only state is compressed, and slow transfers continue.
//   - Upstream hook: a callback for wrong labels, and settings for compression and idle time.
//
// # GuardedForms
//
// memberlist unpacks nothing that the guards do not see. It knows no further message type or
// version of encryption, no nested checksum, and no second message in a stream.
//   - Reason: invalid padding and empty streams crash it, and nested compression exhausts memory.
//   - Upstream hook: these checks in memberlist itself.
package mlprivate
