package trust

import "math"

// Poll counts the members that answer after a failure. A large cluster is asked by samples.
//
// The times of failures cannot tell a scale-in from a partition: both mark one member every few
// seconds. So each failure starts a poll, and the member is held until its result, usually for one
// round trip.
type Poll struct {
	Alive    int // other members that are listed as alive
	Lost     int // open losses
	Asked    int // of Alive, at random
	Answered int
}

// Outcome is the result of a Poll.
type Outcome int

// The outcomes.
const (
	Undecided Outcome = iota // ask more members
	Majority                 // at least half of the members answer, this agent included
	Minority
)

const (
	firstSample  = 8
	sampleGrowth = 4
	// MaxSample is the most members that one poll asks.
	MaxSample = 512
	// margin, times the root of the sample's size, is how far a sample must be from one half to decide.
	// If exactly half of the members answer, about 3 of 1,000 samples are that far to one side.
	margin = 1.4
)

// Next returns the size of the next sample, which includes the members that were asked before.
func (p Poll) Next() int { return min(max(firstSample, sampleGrowth*p.Asked), p.Alive, MaxSample) }

// Outcome estimates from a sample of members whether this agent reaches at least half of its cluster.
// Members that have not answered yet count as silent. Undecided means that the sample cannot tell.
func (p Poll) Outcome() Outcome {
	// If all were asked, this many answers would make half of the cluster, together with this agent.
	needed := float64(1+p.Alive+p.Lost)/2 - 1
	if needed <= 0 {
		return Majority
	}
	if p.Asked == 0 {
		if p.Alive == 0 {
			return Minority
		}
		return Undecided
	}

	// Scale the needed answers down to the size of the sample. surplus is how many more have arrived.
	// The largest possible sample must decide, so it gets no margin of error.
	surplus := float64(p.Answered) - needed*float64(p.Asked)/float64(p.Alive)
	errorMargin := margin * math.Sqrt(float64(p.Asked))
	if p.Asked == min(p.Alive, MaxSample) {
		errorMargin = 0
	}

	// Four clear situations decide even within the margin of error.
	enoughAnswers := float64(p.Answered) >= needed
	allAnswerAndFewLost := p.Answered == p.Asked && 4*p.Lost <= p.Alive
	noAnswerInLaterSample := p.Answered == 0 && p.Asked > firstSample
	tooFewAlive := needed > float64(p.Alive)
	switch {
	case enoughAnswers || surplus >= errorMargin || allAnswerAndFewLost:
		return Majority
	case surplus < -errorMargin || noAnswerInLaterSample || tooFewAlive:
		return Minority
	}
	return Undecided
}
