package api

// Commands for invitations.
const (
	CommandInvite       = "x-gossip-invite"        // return an invitation with the present key
	CommandClusterFound = "x-gossip-cluster-found" // found the cluster on an invited agent that waits
)

// InviteRequest asks for an invitation.
type InviteRequest struct {
	// Seeds replace those that the agent would choose. They may have any form of retry_join.
	Seeds []string `json:"seeds,omitempty"`
}

// InviteResponse has an invitation, which is as secret as the gossip key.
type InviteResponse struct {
	Invitation string   `json:"invitation"`
	Cluster    string   `json:"cluster"`
	Seeds      []string `json:"seeds"`
}

// ClusterFoundRequest declares that no other host has the entries of the cluster.
type ClusterFoundRequest struct {
	// Force founds although no seed answers, one refuses the agent, or members that it knows do not answer.
	Force bool `json:"force,omitempty"`
	// Restoring only lets the agent accept writes. It stays unready, so that no client sees half a store,
	// until a request without Restoring.
	Restoring bool `json:"restoring,omitempty"`
}

// ClusterFoundResponse is sent when the agent is ready.
type ClusterFoundResponse struct {
	// Founded is false if the cluster existed already.
	Founded bool `json:"founded"`
}
