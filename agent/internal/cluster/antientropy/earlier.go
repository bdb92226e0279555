package antientropy

import "github.com/gossip/gossip/agent/internal/cluster/peer"

// lacksDigests reports whether the result of a comparison shows release 28bc16d. It has answered, but
// exchanges its state only in full.
func lacksDigests(r peer.Reply, err error) bool { return peer.Predates(r, err) }
