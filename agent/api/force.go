package api

// OverriddenGuard is a rule that would have refused, delayed or stopped a rollout without
// RolloutOptions.Force. A guard of another version has only its Name.
type OverriddenGuard struct {
	Name     string `json:"name"`               // never changes
	Protects string `json:"protects,omitempty"` // "traffic" or "data"
	// Cause is the situation in which the guard applies. Remedy is how to do without Force.
	Cause  string `json:"cause,omitempty"`
	Remedy string `json:"remedy,omitempty"`
}

// String returns the name of the guard, what it protects, and its cause.
func (g OverriddenGuard) String() string {
	if g.Protects == "" {
		return g.Name
	}
	return g.Name + ", which protects " + g.Protects + ": " + g.Cause
}
