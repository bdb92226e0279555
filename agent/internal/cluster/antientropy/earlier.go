package antientropy

import "github.com/gossip/gossip/agent/internal/cluster/peer"

// lacksDigests reports whether the reply to a comparison comes from version 0.1.0. That version
// answers, but exchanges its state only in full.
func lacksDigests(r peer.Reply, err error) bool { return peer.Predates(r, err) }
