package promises

import (
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// checkPlan checks the response to a start.
func (v *verdict) checkPlan(r *release) {
	first := 0
	for h, wave := range r.waves {
		if wave == 1 {
			first++
		}
		later := func(o *member) bool { return r.waves[o.index] > wave && !o.server.bare() }
		if v.members[h].server.bare() && v.anyHost(later) {
			v.add("rollouts: a member without a handler goes first", "plans %v for %s", r.waves, r.value)
		}
	}
	if first > r.firstWave() {
		v.add("rollouts: the first wave is too large", "plans %v for %s", r.waves, r.value)
	}
	if !v.undisturbed(r) || v.faulted {
		return
	}
	missing := func(h *member) bool {
		return r.selects(h) && r.waves[h.index] == 0 && (!r.deploy || h.out.Before(r.at.Add(-noticeBound)))
	}
	maintained := func(h *member) bool {
		return r.waves[h.index] > 0 && !h.maintained.IsZero() && r.at.Sub(h.maintained) > noticeBound
	}
	switch {
	case v.anyHost(missing):
		v.add("rollouts: a selected member is left out", "plans %v for %s", r.waves, r.value)
	case r.unselected == yes:
		v.add("rollouts: a member that serves is not selected", "plans %v for %s", r.waves, r.value)
	case r.deploy && v.anyHost(maintained):
		v.add("rollouts: a deploy includes a member in maintenance", "plans %v for %s", r.waves, r.value)
	}
}

// checkAdmission applies that o reads or runs a value.
func (v *verdict) checkAdmission(value string) {
	if slices.Contains(v.barred, value) {
		v.add("rollouts: a plain write changes a protected key", "has %s", value)
	}
	r := v.candidate(value)
	if r == nil || r.promoted || r.reached(v.o) {
		return
	}
	v.checkOrder(r)
	r.got[v.o.index] = time.Now()
	held := func(since time.Time) bool {
		return !since.IsZero() && passed(since.Add(noticeBound+rolloutDrain)) && v.undisturbed(r) && !v.faulted ||
			!since.IsZero() && passed(since.Add(spreadBound)) && v.undisturbed(r)
	}
	switch {
	case r.refused:
		v.add("rollouts: a refused start has an effect", "has %s", value)
	case !r.selects(v.o):
		v.add("rollouts: candidate on a member that is not selected", "has %s", value)
	case held(r.paused):
		v.add("rollouts: admitted during a pause", "has %s", value)
	case held(r.frozen):
		v.add("rollouts: admitted after a freeze", "has %s", value)
	}
}

// checkOrder checks the members before o, which gets the candidate now.
func (v *verdict) checkOrder(r *release) {
	wave, approval := r.waves[v.o.index], r.options.number("approve")
	if h := v.unwatched(r, wave-1); h != nil {
		v.add("rollouts: admitted before its wave", "has %s before %s was watched", r.value, hostName(h.index))
	}
	canaries, proven := 0, false
	for _, h := range v.members {
		if !r.reached(h) {
			continue
		}
		proves := v.proves(h, r)
		proven = proven || proves != no && time.Since(r.got[h.index]) >= r.watch
		if !v.reliable(h, r) {
			continue
		}
		if !h.server.bare() && r.before[h.index].allow("site") {
			canaries++
		}
		switch other := r.waves[h.index]; {
		case other == 0 || other >= wave:
		case r.fails(h) && !r.restores():
			v.add("rollouts: admitted after a failure", "has %s, which has failed on %s", r.value, hostName(h.index))
		case other <= approval && wave > approval && proves == yes && !r.approved:
			v.add("rollouts: admitted before the approval", "has %s", r.value)
		}
	}
	allowed := r.firstWave()
	if r.restores() {
		if allowed = 1; v.anyHost(r.passesOver) {
			allowed = 2
		}
	}
	if !proven && canaries >= allowed && v.reliable(v.o, r) && r.before[v.o.index].allow("site") {
		v.add("rollouts: an untested release is beyond the first wave", "has %s, as %d others that served", r.value, canaries)
	}
}

// checkRestart checks a run of the handler that installs a candidate, or replaces it after a failure.
func (v *verdict) checkRestart(run installation, own releaseReading) {
	r := v.candidate(run.value)
	stable := r == nil || r.promoted
	if stable && run.value == run.replaces && !v.faulted && v.o.starts == 1 && !effectOf(run.value).refuses(v.o.index) {
		v.add("rollouts: a handler runs without a change", "installs %q again", run.value)
	}
	if !stable {
		r.ran[v.o.index] = true
	} else if r = v.candidate(run.replaces); r != nil && (r.promoted || run.value != r.previous || !r.reached(v.o)) {
		r = nil
	}
	if v.o.cause = r; r == nil || r.overwritten || !v.steady(v.o, r) {
		return
	}
	var names []string
	for _, h := range v.members {
		if h.cause == r && !passed(h.server.busy) && v.steady(h, r) {
			names = append(names, hostName(h.index))
		}
	}
	if len(names) > v.unavailable {
		v.add("rollouts: too many handlers run at once", "installs %q; %v restart, but the limit is %d", run.value, names, v.unavailable)
	}
	repaired := r.down[v.o.index] && r.passed[v.o.index] && v.reliable(v.o, r) && v.o.server.outage.Before(r.at) &&
		v.o.server.with(r.effect).allow("site") && !r.worsens(v.o, v.o.server.usual())
	if stable && repaired && !r.aborted {
		v.add("rollouts: a rollback breaks a member that serves", "installs %q, which was critical there", run.value)
	}
	if stable && r.restores() && !r.aborted && !v.faulted && v.undisturbed(r) && v.reliable(v.o, r) && v.o.server.outage.Before(r.at) && !r.passesOver(v.o) {
		v.add("rollouts: an undo goes back", "installs %q, although %s passes there", run.value, r.value)
	}
	single := r.deploy && !r.several && (len(r.waves) == 1 || r.waves == nil) // nil: its start has not returned yet
	if !own.drained && !r.options.has("nodrain") && !single && v.o.serves() {
		v.add("rollouts: a handler runs without a drain", "installs %q", run.value)
	}
}

// checkLastServer checks a drain for an update that o begins now. It must precede checkDrains.
func (v *verdict) checkLastServer(all *[maxHosts]releaseReading) {
	own := all[v.o.index]
	if !own.drained || !v.o.drained.IsZero() || !v.o.serves() || len(own.rollouts) == 0 {
		return
	}
	r := v.candidate(own.rollouts[0].ID)
	if r == nil || v.faulted || r.reached(v.o) || !r.several || r.insisted || r.options.has("force") {
		return
	}
	serves := func(h *member) bool {
		recently := time.Since(h.served) < noticeBound+reportLag ||
			h.running && !h.retired && time.Since(h.served) < h.server.checkLag()
		return h != v.o && recently && (!all[h.index].drained || h.retired || v.unavailable >= len(r.waves))
	}
	if !v.anyHost(serves) {
		v.add("rollouts: the last serving member is drained", "drains for %s", r.value)
	}
}

// checkPromotion applies that a value is stable on o.
func (v *verdict) checkPromotion(value string) {
	r := v.candidate(value)
	if r == nil || r.promoted {
		return
	}
	r.promoted = true
	broken := func(h *member) bool {
		late := h.server.running == value && passed(h.server.since.Add(r.delay()+reportLag)) && r.worsens(h, r.before[h.index])
		return r.reached(h) && v.reliable(h, r) && (r.fails(h) || late)
	}
	switch {
	case r.rolledBack && !r.split:
		v.add("rollouts: promoted after rolled-back", "has %s as the stable value", value)
	case v.anyHost(broken) && !r.restores():
		v.add("rollouts: a bad release is promoted", "has %s as the stable value", value)
	case !v.anyHost(func(h *member) bool { return r.reached(h) && v.proves(h, r) != no }):
		v.add("rollouts: promoted without a test", "has %s as the stable value", value)
	case r.options.number("approve") > 0 && !r.approved:
		v.add("rollouts: promoted before the approval", "has %s as the stable value", value)
	case !r.frozen.IsZero() && passed(r.frozen.Add(noticeBound)) && !v.faulted && v.undisturbed(r):
		v.add("rollouts: promoted after a freeze", "has %s as the stable value", value)
	}
	if h := v.unwatched(r, maxHosts); h != nil {
		v.add("rollouts: promoted too early", "has %s as the stable value before %s was watched", value, hostName(h.index))
	}
}

// checkStates compares the states that o reports with the values on all hosts, and with their causes.
func (v *verdict) checkStates(all *[maxHosts]releaseReading) {
	own := all[v.o.index]
	for _, s := range own.rollouts {
		r := v.candidate(s.ID)
		if r == nil || v.candidate(r.value) != r { // its start has not returned yet, or an undo has its value
			continue
		}
		if s.State == api.RolloutPromoted && !r.promoted {
			v.add("rollouts: promoted is not true", "reports that for %s, but has the stable value %q", r.value, own.stable)
		}
		if s.State == api.RolloutRolledBack {
			if r.rolledBack = true; r.promoted && !r.split {
				v.add("rollouts: rolled-back after the promotion", "reports that for %s", r.value)
			}
			for h, other := range all {
				if v.steady(v.members[h], r) && (other.installed == r.value || other.value == r.value) {
					v.add("rollouts: rolled-back is not true", "reports that, but %s has %v", hostName(h), other)
				}
			}
		}
		if r.undo && (s.NeedsApproval || s.Options.MaxErrors != "" || !s.WatchEnds.IsZero() && v.urgent(r) && !v.faulted) {
			v.add("rollouts: an undo waits", "reports for %s: %s, with %+v", r.value, s.Reason, s.Options)
		}
		if !v.faulted && s.State != api.RolloutRunning && s.State != api.RolloutPromoted {
			v.checkReason(r, s)
		}
	}
}

// checkReason requires that an operator can predict why a rollout does not go on.
func (v *verdict) checkReason(r *release, s api.Rollout) {
	switch {
	case r.overwritten:
	case s.State == api.RolloutSuperseded:
		v.add("rollouts: superseded without a write", "reports that for %s", r.value)
	case s.State != api.RolloutPaused:
		if !r.aborted && (!v.mayFail(r) || v.mustRestore(r)) {
			v.add("rollouts: a good release is rolled back", "reports for %s: %s", r.value, s.Reason)
		}
	case s.NeedsApproval && r.options.number("approve") > 0:
	case !v.mayPause(r) && !(r.abortTaken && time.Since(r.ordered) < noticeBound):
		v.add("rollouts: paused without a reason", "reports for %s: %s", r.value, s.Reason)
	}
}

// checkPhases compares what a status says about each member with what has happened there.
func (v *verdict) checkPhases(s *api.Rollout) {
	if s == nil {
		return
	}
	r := v.candidate(s.ID)
	for _, m := range s.Members {
		h := v.members[hostIndex(m.Name)]
		if r == nil || r.overwritten || v.candidate(r.value) != r || !v.steady(h, r) || !v.steady(v.o, r) {
			continue
		}
		ran, wrong := r.ran[h.index], false
		switch m.Phase {
		case api.PhaseUpdated:
			r.passed[h.index] = r.passed[h.index] || s.State == api.RolloutRunning && h.serves()
			wrong = !ran && v.anyHost(func(o *member) bool { return r.selects(o) && !o.server.bare() && v.steady(o, r) }) ||
				r.delay() == 0 && r.fails(h) && v.reliable(h, r)
		case api.PhaseUnchanged:
			wrong = !h.server.bare()
		case api.PhaseLeft:
			wrong = v.reliable(h, r)
		case api.PhaseReturned:
			wrong = ran && (r.previous == "" && v.put.IsZero() && !v.faulted || s.State == api.RolloutRolledBack && h.server.running == r.value && !r.promoted)
		case api.PhaseWithdrawn:
			wrong = r.previous != ""
		case api.PhaseWaiting, api.PhaseSkipped:
			wrong = ran && s.State.Ended() && v.undisturbed(r)
		}
		if wrong {
			v.add("rollouts: the phase "+string(m.Phase)+" is not true", "reports that for %s, which runs %q (candidate %q, stable %q)",
				m.Name, h.server.running, r.value, r.previous)
		}
	}
}

// checkDrains counts the hosts that rollouts drain at this instant, apart from lost and broken ones.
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
		if h.lost.Before(h.drained) && time.Since(h.out) > noticeBound && time.Since(h.failing) > 2*reportLag {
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
		held := own.inState("paused")
		if own.drained && !o.retired && (!held || o.server.levels() == o.server.usual()) {
			v.add("rollouts: a drain is left", "has %v", own)
		}
		switch paused = paused || held; {
		case held || !own.ready:
		case own.inState("running") || own.inState("rolling-back"):
			v.add("rollouts: no end", "has %v", own)
		case own.value != own.stable || own.installed != own.stable && !o.server.bare() && (o.forgotten == "" || own.installed != o.forgotten):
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
