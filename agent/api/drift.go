package api

// Drift is a way in which a host differs from a new host with the same release. Unlike a Difference,
// it only warns.
type Drift struct {
	Part string `json:"part"` // a Compose service, a network, a volume or a file
	Text string `json:"text"` // a clause, such as "the container of db is stopped"
	// Remedy is what to do on the host. It is "" if a deploy of the same release repairs the drift.
	Remedy string   `json:"remedy,omitempty"`
	Age    Duration `json:"age_seconds"`
}

// Repairable reports whether a deploy of the same release repairs the drift.
func (d Drift) Repairable() bool { return d.Remedy == "" }

// InstallStatus says what the last install on a host has done, and what only warns since.
type InstallStatus struct {
	Rollout string          `json:"rollout,omitempty"` // the ID of its deploy
	Actions []ServiceAction `json:"actions,omitempty"` // only with Compose
	Drift   []Drift         `json:"drift,omitempty"`
}

// Drift returns Install.Drift, or nil if Install is nil.
func (h DeployHost) Drift() []Drift {
	if h.Install == nil {
		return nil
	}
	return h.Install.Drift
}

// ServiceAction is what an install has done with the containers of a Compose service.
type ServiceAction struct {
	Name string `json:"name"`
	// Action is "run", "create", "replace", "start", "keep", "stop", "remove" or "skip".
	Action string `json:"action"`
	Reason string `json:"reason"` // a clause
}
