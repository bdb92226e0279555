// Package storesync makes the store of an agent that of its cluster. It is the only package that
// knows both: the seeds, name and keys of package cluster, and the IDs of package entries.
//
// Identity decides which store that is, by the rule of package origin. Sync schedules the
// comparisons with other members, and decides when the store is complete.
//
// The interface Cluster does more than read the membership and ask members. Founding a cluster and
// moving a host change both the store and the membership, so it also has Found and Moved.
//
// # Completeness
//
// A store becomes complete only by a comparison with a complete store, or with the stores of all
// live members. The agent first fetches its source's members, because the list from the join can be
// older than the entries. The catalog applies the entries before the view is marked as synced.
//
// # Changes of the ID
//
// An agent changes only its own ID, and only after it has asked. Answering changes no ID, so two
// agents that meet at the same time need no agreement. An ID that no other agent has is given up
// instead of added, so IDs do not pile up. The settings with which a store was created are saved
// with its ID, not with each agent: one rebuilt host with new seeds must not merge two stores.
//
// "gossip join -move" leaves a mark in data_dir, and the agent sets its entries aside before it
// listens (move.go). A new cluster is blank, and would otherwise take them, with their tokens.
//
// # Conflicts
//
// A conflict needs seeds. Otherwise one stray host would stop a cluster that restarts. An agent
// counts as a seed once it has asked its own seeds without a conflict, just before it is ready;
// waiting for readiness would let two restarting seeds wait for each other. While the seeds are
// down, other members with their store keep a conflict alive, or the restart of a seed would end
// it. They also start one for an agent whose settings have changed.
package storesync
