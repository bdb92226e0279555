package notify

// Target is the earlier name of Secondary.
//
// Deprecated: Use Secondary.
type Target = Secondary

// SetTargets is the earlier name of SetSecondaries.
//
// Deprecated: Use SetSecondaries.
func (n *Notifier) SetTargets(targets []Target) { n.SetSecondaries(targets) }
