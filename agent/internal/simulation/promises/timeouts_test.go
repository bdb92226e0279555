package promises

import "time"

// timeoutKeep is how long after its last pass an instance whose check times out can get traffic.
const timeoutKeep = 5 * time.Minute

// hang is the latest time in which polledCheck of a host has timed out.
type hang struct {
	hung      history // also while it answers late
	late      history
	hungAt    time.Time
	hungFit   truth     // the check passed until hungAt
	hungAlone bool      // all bounds had passed by then, and no other kind of step has followed
	replaced  time.Time // from then on, its agent must know of a new primary; zero without one
}

// stepped must be called before each step.
func (m *model) stepped(s step) {
	if s.verb == "wait" || s.verb == "programs" && (s.has("hung") || s.has("late")) {
		return
	}
	m.lastStep = time.Now()
	for _, h := range m.members {
		h.hungAlone = false
		if !passed(h.replaced) { // the step may undo the promotion
			h.replaced = time.Time{}
		}
	}
}

// changePrograms must be called before the programs of h get another state.
func (m *model) changePrograms(h *member, state string) {
	const takeover = polledInterval + spreadBound // until all agents know that a check passes
	switch i := &h.instances[polledSlot]; {
	case timesOut(state) && !timesOut(h.state):
		h.hungAt, h.hungFit, h.replaced = time.Now(), max(h.polled(), min(maybe, h.timedOut())), time.Time{}
		h.hungAlone = m.healthy() && passed(m.lastStep.Add(takeover+polledInterval))
	case state == "up" && h.polled() == no && !timesOut(h.state) && m.healthy() && m.filled == 0 &&
		min(i.exists(), i.off(), h.off()) == yes && passed(h.hungAt.Add(timeoutKeep)):
		for _, other := range m.peers(h) {
			if other.replaced.IsZero() {
				other.replaced = after(takeover)
			}
		}
	}
	h.hung.record(known(timesOut(state)))
	h.late.record(known(state == "late"))
}

func timesOut(state string) bool { return state == "hung" || state == "late" }

// answersLate returns whether polledSlot gets traffic if most instances answer late. Each late answer
// renews its last pass.
func (m *member) answersLate() truth {
	late := m.late.since(after(-polledInterval - time.Second))
	return min(late, m.hungFit, max(maybe, known(m.hungAlone)))
}

// timedOut returns whether polledSlot gets traffic for lack of another instance, because its check has
// only timed out.
func (m *member) timedOut() truth {
	switch {
	case m.late.since(after(-timeoutKeep)) != no:
		return max(m.answersLate(), min(m.hung.since(after(-polledInterval-time.Second)), m.hungFit, maybe))
	case m.hung.since(after(-polledInterval-time.Second)) == no, passed(m.hungAt.Add(timeoutKeep)), !m.replaced.IsZero() && passed(m.replaced):
		return no
	case m.hungAlone && !passed(m.hungAt.Add(timeoutKeep-polledInterval-time.Second)):
		return m.hungFit
	}
	return min(m.hungFit, maybe)
}
