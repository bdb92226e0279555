package api

// Commands for external services, which belong to no member. Any agent can change them.
const (
	CommandExternalRegister   = "x-gossip-external-register"
	CommandExternalDeregister = "x-gossip-external-deregister"
)

// StatExternal is a key in the section "gossip" of the Stats of agents that know external services.
const StatExternal = "external"

// ExternalRegisterRequest adds or replaces an external service.
type ExternalRegisterRequest struct {
	// Node names the host of the service. It must not be the name of a member.
	Node string
	// Definition is a service in JSON, in the format of configuration files, with an address and
	// without checks.
	Definition []byte
	// KeepDetails keeps these fields of the service that is replaced: tagged_addresses, socket_path,
	// enable_tag_override, and a warning weight that differs from the passing one. Agents of 0.10.0
	// ignore it.
	KeepDetails bool `codec:",omitempty"`
}

// ExternalDeregisterRequest removes an external service.
type ExternalDeregisterRequest struct {
	Node string
	ID   string // "" removes the node with all its services
	// MustExist makes it an error if there is nothing to remove.
	MustExist bool
}
