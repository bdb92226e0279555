package promises

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The times of the rollouts in this test.
const (
	rolloutWatch   = 4 * time.Second
	rolloutTimeout = 10 * time.Second
	// rolloutBound is the time until a rollout has ended or is paused, once the faults have ended.
	rolloutBound = 3 * time.Minute
)

// release is a value of releaseKey: a candidate, or the value of a plain put.
type release struct {
	value    string // unique; it begins with its kind
	at       time.Time
	selected func(host int) bool // nil for a plain put

	// From the response to the start.
	id      string
	waves   map[int]int // by host
	refused bool

	paused     time.Time // when an operator paused it; zero after any other request
	promoted   bool      // an agent has had it as its stable value
	undone     bool      // an agent has reported that it will not be promoted
	rolledBack bool      // an agent has reported that state
	// split means that an operator has taken it over while its driver was running elsewhere, or had
	// already promoted it. Then the promotion wins over a rollback.
	split bool
	// lenient means that a host was critical before it got the candidate, so its check is no gate.
	lenient bool
	got     [maxHosts]time.Time // when each host first read or ran it
}

func (r *release) is(kind string) bool { return strings.HasPrefix(r.value, kind) }

// mustFail reports whether no member can pass the gate with the candidate.
func (r *release) mustFail() bool { return r.is("handler") || !r.is("good") && !r.lenient }

// deployment is what the model knows about the release on one host.
type deployment struct {
	shows    string    // the value that its readers see
	lost     time.Time // when others last may have missed the host
	critical time.Time // when its check was last critical, or without a result
	drained  time.Time // since when it drains; zero if it does not
}

// rolloutLog has the releases of all clients.
type rolloutLog struct {
	unavailable int // -max-unavailable of all rollouts; 0 if the scenario has none
	releases    []*release
	disrupted   time.Time // when the network or a store last had a fault
	// continued means that a rollout may have begun or gone on without a lost member.
	continued bool
}

func (m *model) newRelease(kind string, selected func(int) bool) *release {
	r := &release{value: fmt.Sprint(kind, "-", len(m.releases)), at: time.Now(), selected: selected}
	m.releases = append(m.releases, r)
	return r
}

// candidate returns the rollout with a value or an ID, or nil.
func (m *model) candidate(name string) *release {
	for _, r := range m.releases {
		if r.selected != nil && name != "" && (r.value == name || r.id == name) {
			return r
		}
	}
	return nil
}

// ordering must be called before an operator sends a request to o, which reports these rollouts.
func (m *model) ordering(o *member, action string, known releaseReading) {
	for _, s := range known.rollouts {
		if r := m.candidate(s.ID); r != nil && !s.State.Ended() {
			driver := m.members[hostIndex(s.Driver)]
			r.split = r.split || r.promoted || driver.running && m.alive(o, driver) != yes
		}
	}
	if action != "pause" {
		m.continued = true
		for _, r := range m.releases {
			r.paused = time.Time{}
		}
	}
}

// trackFaults records which hosts a rollout can rely on.
func (m *model) trackFaults() {
	if !m.connected() || !passed(m.calm) {
		m.disrupted = time.Now()
	}
	for _, h := range m.members {
		apart := !m.connected() && m.affected(h) || slices.ContainsFunc(h.links[:], func(l link) bool { return !passed(l.settled) })
		if !h.running || apart || !passed(latest(h.settled, h.unsure, h.slow)) {
			h.lost = time.Now()
		}
		if h.starts > 0 && m.crowded(h) {
			m.disrupted, h.lost = time.Now(), time.Now()
		}
	}
}

// steady reports whether no fault has concerned a host since the start of a rollout.
func (m *model) steady(h *member, r *release) bool {
	return h.running && h.lost.Before(r.at) && m.disrupted.Before(r.at)
}

// checkAdmission applies that o reads or runs a value.
func (v *verdict) checkAdmission(value string) {
	r, h := v.candidate(value), v.o.index
	if r == nil || r.promoted || !r.got[h].IsZero() {
		return
	}
	r.got[h] = time.Now()
	switch {
	case r.refused:
		v.add("rollouts: a refused start has an effect", "has %s", value)
	case !r.selected(h):
		v.add("rollouts: candidate on a member that is not selected", "has %s", value)
	case !r.paused.IsZero() && passed(r.paused.Add(spreadBound)) && !slices.ContainsFunc(v.runningIn(0), func(o *member) bool { return !v.steady(o, r) }):
		v.add("rollouts: admitted during a pause", "has %s", value)
	}
	for other, wave := range r.waves {
		if wave >= r.waves[h] || !v.steady(v.members[other], r) {
			continue
		}
		if r.got[other].IsZero() || time.Since(r.got[other]) < rolloutWatch {
			v.add("rollouts: admitted before its wave", "has %s before %s was watched", value, hostName(other))
		} else if r.mustFail() {
			v.add("rollouts: admitted after a failure", "has %s, which has failed on %s", value, hostName(other))
		}
	}
}

// trackCheck finds the candidates that o gets after its check was critical.
func (v *verdict) trackCheck(own releaseReading) {
	r := v.candidate(own.value)
	if r != nil && v.o.critical.After(r.at) && v.o.shows != own.value {
		r.lenient = true
	}
	if v.o.shows = own.value; own.critical {
		v.o.critical = after(time.Millisecond)
	}
}

// checkPromotion applies that a value is stable on o.
func (v *verdict) checkPromotion(value string) {
	r := v.candidate(value)
	if r == nil || r.promoted {
		return
	}
	r.promoted = true
	switch {
	case r.rolledBack && !r.split:
		v.add("rollouts: promoted after rolled-back", "has %s as the stable value", value)
	case r.mustFail():
		v.add("rollouts: a bad release is promoted", "has %s as the stable value", value)
	case latest(r.got[:]...).IsZero():
		v.add("rollouts: promoted without a test", "has %s as the stable value", value)
	}
	for h := range r.waves {
		if v.steady(v.members[h], r) && (r.got[h].IsZero() || time.Since(r.got[h]) < rolloutWatch) {
			v.add("rollouts: promoted too early", "has %s as the stable value before %s was watched", value, hostName(h))
		}
	}
}

// checkStates compares the states that o reports with the values on all hosts.
func (v *verdict) checkStates(all *[maxHosts]releaseReading) {
	own := all[v.o.index]
	for _, s := range own.rollouts {
		r := v.candidate(s.ID)
		if r != nil && !r.undone && (s.State == "rolling-back" || s.State == "rolled-back" || s.State == "superseded") {
			r.undone, v.continued = true, true
		}
		switch {
		case r == nil: // its start has not returned yet
		case s.State == "promoted" && !r.promoted:
			v.add("rollouts: promoted is not true", "reports that for %s, but has the stable value %q", r.value, own.stable)
		case s.State == "rolled-back":
			if r.rolledBack = true; r.promoted && !r.split {
				v.add("rollouts: rolled-back after the promotion", "reports that for %s", r.value)
			}
			for h, other := range all {
				if v.steady(v.members[h], r) && (other.installed == r.value || other.value == r.value) {
					v.add("rollouts: rolled-back is not true", "reports that, but %s has %v", hostName(h), other)
				}
			}
		}
	}
}

// checkDrains counts the hosts that are drained at this instant.
func (m *model) checkDrains(all *[maxHosts]releaseReading) []violation {
	var names []string
	for i, h := range m.members {
		if !all[i].drained {
			h.drained = time.Time{}
			continue
		}
		if h.drained.IsZero() {
			h.drained = time.Now()
		}
		if !m.continued || h.lost.Before(h.drained) {
			names = append(names, hostName(i))
		}
	}
	if len(names) > m.unavailable {
		return []violation{{"rollouts: too many drains", fmt.Sprintf("%v drain, but the limit is %d", names, m.unavailable)}}
	}
	return nil
}

// checkOutcome returns what may not remain when the faults have ended, and whether a rollout is paused.
func (m *model) checkOutcome(all *[maxHosts]releaseReading) (found []violation, paused bool) {
	var first *releaseReading
	for _, o := range m.runningIn(0) {
		v, own := verdict{model: m, o: o}, &all[o.index]
		if own.drained {
			v.add("rollouts: a drain is left", "has %v", own)
		}
		held := own.inState("paused")
		switch paused = paused || held; {
		case held || !own.ready:
		case own.inState("running") || own.inState("rolling-back"):
			v.add("rollouts: no end", "has %v", own)
		case own.value != own.stable || own.installed != own.stable:
			v.add("rollouts: a member keeps another value", "has %v", own)
		case first == nil:
			first = own
		case own.stable != first.stable:
			v.add("rollouts: members differ", "has %v, but another member %v", own, first)
		}
		found = append(found, v.found...)
	}
	return found, paused
}
