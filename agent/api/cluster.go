package api

import (
	"errors"
	"fmt"
	"time"
)

// Commands for an agent whose cluster has two stores of entries.
const (
	CommandClusterAdopt = "x-gossip-cluster-adopt" // set the entries of the agent aside, and take the other store
	CommandClusterMerge = "x-gossip-cluster-merge" // make one store of both
)

// ErrStoreConflict begins the error of each request about entries while the seeds of the agent have
// another store.
var ErrStoreConflict = errors.New("conflict of two stores")

// StoreRemedy is advice for two stores. Agents add sudo to it, so recognize their errors by
// [ErrStoreConflict].
const StoreRemedy = "run 'gossip cluster adopt' on each host with the wrong store, to put its entries into a file " +
	"and take the others, or 'gossip cluster merge' on one host, to keep both"

// Store describes the entries of an agent as a whole.
type Store struct {
	ID        string    `json:"id"`
	Member    string    `json:"member"` // an agent that has it
	Entries   int       `json:"entries"`
	LastWrite time.Time `json:"last_write,omitzero"` // zero if it is not known
}

func (s Store) String() string {
	id := s.ID
	if id == "" {
		id = "without an ID"
	}
	noun := "entries"
	if s.Entries == 1 {
		noun = "entry"
	}

	if s.LastWrite.IsZero() {
		return fmt.Sprintf("%s (%d %s)", id, s.Entries, noun)
	}
	return fmt.Sprintf("%s (%d %s, last write %s)", id, s.Entries, noun, s.LastWrite.UTC().Format(time.RFC3339))
}

// ClusterRequest selects the other store for an adoption or a merge.
type ClusterRequest struct {
	// Node is a member with the other store. It is required only if there are several other stores.
	Node string `json:"node,omitempty"`
	// Store, if it is set, is the ID that the other store must have.
	Store string `json:"store,omitempty"`
	// Check returns the response without changing anything.
	Check bool `json:"check,omitempty"`
	// Force merges despite ClusterMergeResponse.Warnings.
	Force bool `json:"force,omitempty"`
}

// ClusterAdoptResponse describes both stores before the adoption.
type ClusterAdoptResponse struct {
	Own   Store `json:"own"`
	Other Store `json:"other"`
	// File has the old entries on the host of the agent, as an export. It is empty if there were none,
	// or if the agent has no data directory.
	File string `json:"file,omitempty"`
}

// String reports the completed adoption.
func (r ClusterAdoptResponse) String() string {
	text := fmt.Sprintf("This agent now has the store %v.", r.Other)
	if r.File != "" {
		text += fmt.Sprintf(" Its old entries are in %s.", r.File)
	}
	return text
}

// ClusterMergeResponse describes both stores before the merge, and what it changes in each.
type ClusterMergeResponse struct {
	Own   Store       `json:"own"`
	Other Store       `json:"other"`
	There []KeyChange `json:"there"` // in the other store
	Here  []KeyChange `json:"here"`  // in the store of the agent
	// Warnings name freezes and unfinished rollouts. With one, a merge requires ClusterRequest.Force.
	Warnings []string `json:"warnings,omitempty"`
}

// String reports the completed merge.
func (r ClusterMergeResponse) String() string {
	return fmt.Sprintf("Merged two stores. Keys changed: %d in the store of %s, and %d in that of this agent.",
		len(r.There), r.Other.Member, len(r.Here))
}

// KeyChange is the change of one key by a merge.
type KeyChange struct {
	Key    string `json:"key"`
	Change string `json:"change"`
	// Protected means that only rollouts may change the key.
	Protected bool `json:"protected,omitempty"`
	// Rollout is the ID of a rollout of the key that has not ended. Only KVRoomResponse has it.
	Rollout string `json:"rollout,omitempty"`
	// RolledOut means that the key has rollouts, which have all ended. Only KVRoomResponse has it.
	RolledOut bool `json:"rolled_out,omitempty"`
}

// The values of KeyChange.Change.
const (
	KeyAdded    = "added"
	KeyReplaced = "replaced"
	KeyDeleted  = "deleted"
)
