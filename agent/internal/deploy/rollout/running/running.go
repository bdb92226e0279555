// Package running has the limit of rollouts that have not ended, for agents and their clients.
package running

import "github.com/gossip/gossip/agent/api"

// Limit is the number of rollouts at which an agent starts no further one.
const Limit = 16

// ErrLimit refuses such a start. Clients compare its text.
const ErrLimit api.ProtocolError = "16 rollouts have not ended, which is the limit; see 'gossip rollout ls'"
