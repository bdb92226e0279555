package decide

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
)

// This file asks one question at the start of a rollout: is the service as a whole
// healthy? The answer says what the requests of updated members are measured against, and whether
// a member can count as repaired. shared.go applies it to the requests.

// Start is the state of a service before a rollout. It is zero unless its kind AsksHealth, and
// in plans that versions up to 0.7.0 have stored. These compare updated members only with the
// unchanged ones.
type Start struct {
	Health api.DeployHealth `json:"health"`
	// Critical has the members that their checks kept out of traffic.
	Critical []string `json:"critical,omitempty"`
	// Degraded has the responses of the members that failed many requests.
	Degraded map[string]Responses `json:"degraded,omitempty"`
}

func (s Start) answered() bool { return s.Health != "" }

func (s Start) healthy() bool { return s.Health == api.DeployHealthy }

// failedAlone reports whether a member failed many requests while the service was healthy.
func (s Start) failedAlone(member string) bool {
	_, degraded := s.Degraded[member]
	return s.healthy() && degraded
}

// wasSick reports whether a member had a fault while the service was healthy. The stable release
// was not the cause then, and any restart may cure the member. So it never counts as repaired.
func (s Start) wasSick(member string) bool {
	return s.failedAlone(member) || s.healthy() && slices.Contains(s.Critical, member)
}

// degraded reports whether over a tenth of the responses are errors, and not just a few.
func (r Responses) degraded() bool { return r.Errors >= minErrors && r.share() > degradedShare }

// NewPlan arranges the members, and notes the state of their service. recent has the responses of
// each member just before.
func NewPlan(k kind.Kind, o api.RolloutOptions, selected []Selected, recent map[string]Responses) (*Plan, error) {
	var state Start
	var ofWorking Responses
	if k.AsksHealth(o.Service) {
		state, ofWorking = assess(selected, recent)
	}

	// A canary whose requests fail anyway shows nothing. But if the service fails, it needs the fix.
	selected = slices.Clone(selected)
	for i, m := range selected {
		_, degraded := state.Degraded[m.Name]
		selected[i].noCanary = degraded && state.Health != api.DeployFailing
	}
	p, err := Arrange(o, selected)
	if err != nil {
		return nil, err
	}

	p.Start = state
	p.NoteRequests(recent)
	if state.healthy() {
		p.Requests = ofWorking
	}
	if o.AcceptsAllErrors() {
		p.AcceptsAllErrors = true
		p.Options.MaxErrors = "" // the plan has no limit
	}
	return p, nil
}

// assess answers the question. A service is healthy if at least half of the included members work,
// and these have enough requests to show it. assess also returns the sum of those requests.
func assess(selected []Selected, recent map[string]Responses) (s Start, ofWorking Responses) {
	s.Degraded = map[string]Responses{}
	working := 0
	for _, m := range selected {
		switch {
		case m.Skip != "":
			// The member takes no part.
		case m.Critical:
			s.Critical = append(s.Critical, m.Name)
		case recent[m.Name].degraded():
			s.Degraded[m.Name] = recent[m.Name]
		default:
			working++
			ofWorking = ofWorking.plus(recent[m.Name])
		}
	}

	// If all members fail about a tenth of their requests, some are above that only by chance.
	ofBest := ofWorking
	for name, r := range s.Degraded {
		if w := (window{r, ofBest}); w.hasBaseline() && !r.mostlyFail() && !w.differsBy(failDeviations) {
			delete(s.Degraded, name)
			working++
			ofWorking = ofWorking.plus(r)
		}
	}

	switch {
	case working < len(s.Critical)+len(s.Degraded) || ofWorking.degraded():
		s.Health = api.DeployFailing
	case ofWorking.Total >= minRequests && ofWorking.share() <= degradedShare:
		s.Health = api.DeployHealthy
	default:
		s.Health = api.DeployHealthUnknown
	}
	return s, ofWorking
}

// FreshCountTime is how long a start counts requests itself if NeedsFreshCount. CI retries a failed
// job, or starts the next, within seconds of a rollback. Without a fresh count, that job would deploy
// the release that has just exhausted the database (the rows "repeated" of TestErrorRule). The time
// must stay well below client.DefaultTimeout.
const FreshCountTime = 4 * time.Second

// NeedsFreshCount is for responses from a time in which another rollout has ended. Their errors may
// be those of a release that is gone, or of an outage that goes on. It reports whether there are
// enough to change the answer.
func NeedsFreshCount(recent map[string]Responses) bool {
	for _, r := range recent {
		if r.share() > degradedShare {
			return true
		}
	}
	return false
}

// FirstCountTime is how long each other start counts requests. A job may have just turned on a
// maintenance page, which the recent responses hardly show. If NeedsLongerCount, the start counts
// for FreshCountTime more.
const FirstCountTime = time.Second

// NeedsLongerCount reports whether over a tenth of the first count are errors.
func NeedsLongerCount(counted map[string]Responses) bool {
	return total(counted).share() > degradedShare
}

// ShowsOutage reports whether nine tenths of the longer count are errors. That count then replaces
// the recent responses. Lesser errors do not, or one burst would excuse a bad release.
func ShowsOutage(counted map[string]Responses) bool {
	all := total(counted)
	return all.Errors >= minErrors && 10*all.Errors >= 9*all.Total
}

// lastRefusal is the wait after which a start is no longer refused for an outage. The count that
// was refused last, and the one that follows it, must end within outage.MaxWait, also if some hosts
// answer late.
const lastRefusal = outage.MaxWait - 3*FreshCountTime

// AwaitsRecovery reports whether a start waits for an outage to end. counted has the responses of a
// fresh count, recent those of the time before, and waited is how long the start has waited so far.
// An outage that the recent responses show already is no short restart, and its fix must not wait.
func AwaitsRecovery(recent, counted map[string]Responses, waited time.Duration) bool {
	if waited == 0 {
		return ShowsOutage(counted) && !ShowsOutage(recent)
	}

	// Without any response, the checks may have taken all hosts out of traffic.
	recovered := total(counted).Total > 0 && !NeedsLongerCount(counted)
	return !recovered && waited < lastRefusal
}

// FailedShare returns the share of errors in the responses of all members, or 0 if these are few.
func FailedShare(counted map[string]Responses) float64 {
	if all := total(counted); all.Errors >= several {
		return all.share()
	}
	return 0
}

func total(byMember map[string]Responses) (all Responses) {
	for _, r := range byMember {
		all = all.plus(r)
	}
	return all
}

// before returns the responses from before the deploy with which some members are compared: those
// of the service, or of the worst of these members.
func (p *Plan) before(members []string) Responses {
	worst := p.Requests
	for _, name := range members {
		if own := p.Start.Degraded[name]; own.share() > worst.share() {
			worst = own
		}
	}
	return worst
}

// declined reports whether the responses in w are far worse than its baseline from before the
// deploy, by at least some standard deviations. In a healthy service, their errors must have
// doubled. Otherwise errors may have no room for that, and the successes must have halved.
func (s Start) declined(w window, limit, deviations float64) bool {
	manyFail := (w.own.degraded() || w.own.mostlyFail()) && w.own.share() > limit
	if !manyFail || !w.hasBaseline() || !w.differsBy(deviations) {
		return false
	}
	if s.healthy() {
		return w.exceeds(limit)
	}
	return 2*(1-w.own.share()) <= 1-w.baseline.share()
}
