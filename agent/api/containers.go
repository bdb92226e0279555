package api

// CommandContainersReport sets the states of the containers that 'gossip containers watch' has
// registered. Agents before 0.11.0 do not know it. It is not meant for other programs.
const CommandContainersReport = "x-gossip-containers-report"

// ContainersReportRequest has the states of some or all containers. It may be empty.
//
// The watcher repeats the states every 2 s. With a request for each check, 100 containers would
// cost 50 requests and journal lines a second.
type ContainersReportRequest struct {
	States []ContainerState
	// Failure is what the watcher cannot do at present, or "". With nil, the last one stays.
	Failure *string `codec:",omitempty"`
	// Off means that the watcher was turned off, so the agent no longer expects reports, and forgets all
	// former instances.
	Off bool `codec:",omitempty"`
	// Remember adds or replaces former instances, and Forget deletes those with these IDs.
	Remember []FormerInstance `codec:",omitempty"`
	Forget   []string         `codec:",omitempty"`
}

// ContainerState is the state of the container of one instance.
type ContainerState struct {
	ID string // of the instance
	// Problem is why the instance is critical, or "".
	Problem string `codec:",omitempty"`
	// Planned means that an operator has caused the problem, so it does not count for damping.
	Planned bool `codec:",omitempty"`
}

// ContainersReportResponse has what the watcher must know about the agent.
type ContainersReportResponse struct {
	// Unknown has the reported IDs that are not those of a container's instance.
	Unknown []string `json:"unknown,omitempty"`
	// Configured has the names of the services in the agent's configuration files.
	Configured []string `json:"configured,omitempty"`
	// Others are the instances that another program than the watcher has registered.
	Others []ServiceEndpoint `json:"others,omitempty"`
	// Former are the instances that the agent remembers for the watcher, the oldest first.
	Former []FormerInstance `json:"former,omitempty"`
}

// FormerInstance is a deregistered instance of a container, whose rules for labels pass on to the next one.
type FormerInstance struct {
	ID      string `json:"id"`
	Service string `json:"service"`
	Notes   string `json:"notes"` // of its check "container"
}

// ServiceEndpoint is where an instance of a service listens.
type ServiceEndpoint struct {
	Service string `json:"service"`
	Address string `json:"address,omitempty"` // "" is that of the member
	Port    uint16 `json:"port"`
}
