// Package peer lets gossip agents send each other requests directly, without the state machine.
// Package wire has the format of the messages, package gossip sends them, and package node
// registers the handlers. Receipts, histories and network tests need an answer from one member
// at once. The answers are observations of each agent, kept in bounded memory. Serf agents never
// receive these messages. Only AskAll asks several members, at most 64 at a time.
//
// # Protection against forged requests
//
// Without encryption, anyone can send a packet in the name of a member. Therefore:
//
//   - An answer goes to the known address of the member named in the request, never to an address
//     from the packet.
//   - An answer is never longer than the request, unless that has a token (see AskLarge).
//   - The number of answers a second is limited, for each member and for all together. Call and
//     AskLarge wait, so that they stay below the limit for a member.
//   - The queue is bounded. Requests above the limit are dropped and counted.
//
// A random ID of 64 bits protects answers from forgery.
package peer
