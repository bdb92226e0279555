package entries

import "time"

// Rounds that end late show that the host lacks processor time. The agent then sends, merges and
// compares less often, so that probes still get their time. Otherwise members would be marked as
// failed, which causes more work.

// Load is how busy the replication is. Comparisons adapt their pace to it.
type Load struct {
	Rounds      bool // entries are sent in rounds
	OnlyMembers bool // and no entry of a user has changed recently
	Slowdown    int  // the factor for pauses; 1 unless the host lacks processor time
}

// Load returns the present load.
func (rep *Replicator) Load() Load {
	rounds := rep.collector.isBusy() || rep.relay.isBusy()
	return Load{
		Rounds:      rounds,
		OnlyMembers: rounds && rep.collector.onlyMembers(),
		Slowdown:    rep.strain.Slowdown(time.Now()),
	}
}

// noteLateness measures the strain by a round that was due at a time.
func (rep *Replicator) noteLateness(due time.Time) {
	rep.strain.Note(time.Now(), time.Since(due))
	if rep.strained() {
		rep.cfg.Network.Overloaded()
	}
}

// stretched returns the pause between two rounds for the present strain.
func (rep *Replicator) stretched(pause time.Duration) time.Duration {
	return min(pause*time.Duration(rep.strain.Slowdown(time.Now())), maxOwnPause)
}

func (rep *Replicator) strained() bool { return rep.strain.Slowdown(time.Now()) > 1 }
