package entries

import (
	"math"
	"sync"
	"time"
)

// Rounds that end late show that the host lacks processor time. The agent then sends, merges and
// compares less often, so that probes still get their time. Otherwise members would be marked as
// failed, which causes more work.
const (
	// lagStep is the lateness of a round that adds one usual pause to each pause.
	lagStep = 60 * time.Millisecond
	// lagMemory is the time in which a lateness counts less by a factor of e.
	lagMemory   = 5 * time.Second
	maxSlowdown = 8
)

// strain is the recent lateness of rounds. Safe for concurrent use.
type strain struct {
	mu       sync.Mutex
	lag      time.Duration
	measured time.Time
}

func (s *strain) at(now time.Time) time.Duration {
	return time.Duration(float64(s.lag) * math.Exp(-float64(now.Sub(s.measured))/float64(lagMemory)))
}

// note records how late a round has ended. One late round, as after a pause of the process, counts
// only in part.
func (s *strain) note(now time.Time, late time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lag := s.at(now)
	s.lag, s.measured = max(lag, (lag+min(late, maxSlowdown*lagStep))/2), now
}

// slowdown returns the factor for pauses, from 1 to maxSlowdown.
func (s *strain) slowdown(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(1+int(s.at(now)/lagStep), maxSlowdown)
}

// Load is how busy the replication is. Comparisons adapt their pace to it.
type Load struct {
	Rounds      bool // entries are sent in rounds
	OnlyMembers bool // and no entry of a user has changed recently
	Slowdown    int  // the factor for pauses; 1 unless the host lacks processor time
}

// Load returns the present load.
func (rep *Replicator) Load() Load {
	return Load{rep.collector.isBusy(), rep.collector.onlyMembers(), rep.strain.slowdown(time.Now())}
}

// stretched returns a pause for the present strain.
func (rep *Replicator) stretched(pause time.Duration) time.Duration {
	return pause * time.Duration(rep.strain.slowdown(time.Now()))
}

func (rep *Replicator) strained() bool { return rep.strain.slowdown(time.Now()) > 1 }
