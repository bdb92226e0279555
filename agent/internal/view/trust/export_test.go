package trust

// Peers returns the number of members about which the Tracker keeps information.
func (t *Tracker) Peers() int { return len(t.peers) }
