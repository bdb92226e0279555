package decide

import (
	"fmt"
	"maps"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file sorts the responses that load balancers count into those of updated and unchanged members.

// Responses are counted by a load balancer.
type Responses api.RequestCount

func (r Responses) plus(other Responses) Responses {
	return Responses{r.Total + other.Total, r.Errors + other.Errors}
}

func (r Responses) minus(other Responses) Responses {
	return Responses{r.Total - other.Total, r.Errors - other.Errors}
}

func (r Responses) share() float64 { return api.RequestCount(r).Share() }

func (r Responses) mostlyFail() bool { return r.Errors >= several && 2*r.Errors > r.Total }

// NoteRequests records the responses of each member just before the rollout. The first member has no
// other earlier counts, and it may be the only one.
func (p *Plan) NoteRequests(recent map[string]Responses) {
	failing := func(r Responses) bool { return r.Errors >= minErrors && r.mostlyFail() }
	var all, working Responses
	for _, r := range recent {
		all = all.plus(r)
		if !failing(r) {
			working = working.plus(r)
		}
	}
	if working.Total < minErrors || working.share() > degradedShare {
		p.Requests = all
		return
	}
	p.Requests = working
	for _, m := range p.Members {
		if failing(recent[m.Name]) {
			p.Outliers = append(p.Outliers, m.Name)
		}
	}
}

// Counter identifies cumulative Responses.
type Counter struct{ Balancer, Member string }

// reading is the value of a Counter, and the phase of its member at that time.
type reading struct {
	Responses
	phase api.RolloutPhase
}

// earlierRequests is after how many responses of unchanged members older ones are forgotten.
const earlierRequests = 200

// errorCount has the responses since the start of the wave.
type errorCount struct {
	wave, attempt int
	last          map[Counter]reading
	problem       string

	updated map[string]Responses
	// others are the responses of the unchanged members while a member was updated. The last wave
	// leaves none, so recent and older have their latest responses of any time.
	others, recent, older Responses
	doubt                 *doubt

	stalls map[string]stall // of the updated members; see hangs.go
}

// doubt has the counts at the start of the fresh window.
type doubt struct {
	since   time.Time
	updated map[string]Responses
	others  Responses
}

// begin starts again with each wave, so that a late break is not diluted. Members with too few
// responses keep theirs, except for errors that were already judged.
func (e *errorCount) begin(wave, attempt int) {
	if e.wave == wave && e.attempt == attempt {
		return
	}
	resumed := e.attempt != attempt
	if resumed {
		clear(e.stalls)
	}
	maps.DeleteFunc(e.updated, func(_ string, r Responses) bool {
		judged := resumed || e.doubt != nil && r.Errors < r.Total
		return r.Total >= minRequests || r.Errors > 0 && judged
	})
	e.wave = wave
	e.attempt = attempt
	e.others = Responses{}
	e.doubt = nil
}

func (e *errorCount) beginDoubt(now time.Time) {
	if e.doubt == nil {
		e.doubt = &doubt{now, maps.Clone(e.updated), e.others}
	}
}

// Count adds the responses since the last value of each counter, if the phase of its member is still
// the same. A call need not have all counters. problem is why some are missing.
func (d *Driver) Count(r Rollout, counters map[Counter]Responses, problem string) {
	e := &d.errors
	if e.updated == nil {
		e.updated = map[string]Responses{}
		e.last = map[Counter]reading{}
	}
	var unchanged Responses
	anyUpdated := false
	for id, now := range counters {
		phase := r.Phase(id.Member)
		last := e.last[id]
		e.last[id] = reading{now, phase}
		if now.Total < last.Total || now.Errors < last.Errors { // the load balancer has reloaded
			last.Responses = Responses{}
		}
		switch added := now.minus(last.Responses); {
		case phase != last.phase:
		case phase == api.PhaseUpdated:
			e.updated[id.Member] = e.updated[id.Member].plus(added)
			anyUpdated = true
		case phase == api.PhaseWaiting && !r.Plan.isOutlier(id.Member):
			unchanged = unchanged.plus(added)
		}
	}
	if anyUpdated {
		e.others = e.others.plus(unchanged)
	}
	e.recent = e.recent.plus(unchanged)
	if e.recent.Total >= earlierRequests {
		e.older = e.recent
		e.recent = Responses{}
	}
	e.problem = problem
}

// baseline returns the first counts that have enough requests: those of the same seconds, the latest
// of the unchanged members, or also those from before the rollout.
func (e *errorCount) baseline(sameTime Responses, plan *Plan) Responses {
	const enough = 5
	earlier := e.recent.plus(e.older)
	switch {
	case sameTime.Total >= enough:
		return sameTime
	case earlier.Total >= enough:
		return earlier
	}
	return earlier.plus(plan.Requests)
}

// windows returns the responses of some updated members together.
func (e *errorCount) windows(plan *Plan, names ...string) (whole, fresh window) {
	whole = window{sum(e.updated, names), e.baseline(e.others, plan)}
	if d := e.doubt; d != nil {
		fresh = window{whole.own.minus(sum(d.updated, names)), e.baseline(e.others.minus(d.others), plan)}
	}
	return whole, fresh
}

func sum(counts map[string]Responses, names []string) (total Responses) {
	for _, name := range names {
		total = total.plus(counts[name])
	}
	return total
}

func (w window) describeOwn() string {
	return fmt.Sprintf("%d of %d requests got 5xx or no answer", w.own.Errors, w.own.Total)
}

func (w window) describeBaseline() string {
	if !w.hasBaseline() {
		return "too few requests to the stable value were counted for a comparison"
	}
	return fmt.Sprintf("the others had %.1f%%", 100*w.baseline.share())
}
