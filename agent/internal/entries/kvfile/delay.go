package kvfile

import (
	"cmp"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// LateDelay is how long instances of other members wait for a late save, unless another change takes
// them along. Those members have saved them, and an agent that is killed fetches them again. Otherwise
// each changed check would make all agents sync their disks.
//
// A killed agent can therefore return with an instance that was removed. If it stays away until the
// tombstone has expired, it drops each such instance that its peer lacks (kv/absence.go).
const LateDelay = 10 * time.Second

const (
	// batchDelay is how long other changes are collected that no client waits for.
	batchDelay = 200 * time.Millisecond
	// The delay is repeated up to maxDelays times while it brings floodChanges changes.
	maxDelays    = 15
	floodChanges = 1000
	// A storm is when at least stormKeys entries are saved within stormPause, all of them written
	// by agents. The next save then waits for stormPause: these entries change often, and their
	// writers have them, too.
	stormPause = 3 * time.Second
	stormKeys  = 16
	// The pause is repeated up to maxPauses times while it brings stormKeys changes, all of instances.
	// Each save would be outdated at once, and saves took a tenth of the processor time of a storm.
	maxPauses = 10
)

// batch is the wait for more changes before one save. It is a sequence of delays. The first is
// batchDelay, and three situations extend the wait:
//   - In a storm, service instances change so often that each save would be outdated at once. An
//     entry of a user ends the pause.
//   - In a flood, very many entries arrive, as after a join. Their keys come in random order, so
//     each save would rewrite each page of the file.
//   - A new agent is still fetching the entries of its cluster.
//
// Its functions are pure. File.collect does the waiting.
type batch struct {
	delay  time.Duration // to wait now; 0 means that the save is due
	storm  bool
	delays int // waits of batchDelay, including the first
	pauses int // waits of stormPause, including the first
}

// activity is what has happened in the store during one delay.
type activity struct {
	changes       uint64
	userChange    bool // an entry of a user has interrupted the delay of a storm
	onlyInstances bool // all unsaved entries are service instances; it matters only in a storm
	loading       bool // see Config.Loading
}

// newBatch returns the first delay. pauseLeft is the time until the pause of a storm ends.
func newBatch(pauseLeft time.Duration) batch {
	return batch{delay: max(batchDelay, pauseLeft), storm: pauseLeft > 0, delays: 1, pauses: 1}
}

// next returns the batch with the delay that follows the present one.
func (b batch) next(a activity) batch {
	stormContinues := b.storm && a.changes >= stormKeys && a.onlyInstances
	floodContinues := a.changes >= floodChanges

	switch {
	case a.userChange: // it gets the delay that it has without a storm
		b.delay = batchDelay
		b.storm = false
	case stormContinues && b.pauses < maxPauses:
		b.delay = stormPause
		b.pauses++
	case floodContinues && b.delays < maxDelays:
		b.delay = batchDelay
		b.delays++
	case a.loading: // a new agent saves once, after it has fetched all entries
		b.delay = batchDelay
		b.delays++
	default:
		b.delay = 0
	}
	return b
}

// stormDetector counts the saved entries, and begins a stormPause when they show a storm. It reads
// no clock. The zero value has seen no save.
type stormDetector struct {
	pauseEnd   time.Time
	counted    int // entries of agents that were saved since countStart
	countStart time.Time
	lateSince  time.Time // when the wait for a late save began; zero without one
}

// observe records a save of some keys, with the highest urgency among them.
func (d *stormDetector) observe(now time.Time, urgency kv.Urgency, keys int) {
	began := cmp.Or(d.lateSince, now) // of the time in which the keys were collected
	d.lateSince = time.Time{}

	users := urgency == kv.UrgencyHigh
	if users || now.Sub(d.countStart) > stormPause {
		d.counted = 0
		d.countStart = began
	}

	// A late save has many keys because it has waited, which shows no storm. The same holds for a
	// change that takes instances along after a long wait.
	late := urgency == kv.UrgencyLow || now.Sub(began) > stormPause
	if users || late {
		return
	}

	d.counted += keys
	if d.counted >= stormKeys {
		d.counted = 0
		d.pauseEnd = now.Add(stormPause)
	}
}
