package promises

import (
	"slices"
	"time"
)

// truth is what the model knows about a fact. With this order, min is "and", and max is "or".
type truth int

const (
	no truth = iota
	maybe
	yes
)

func known(b bool) truth {
	if b {
		return yes
	}
	return no
}

func not(t truth) truth { return yes - t }

// either is the truth of a fact that has one of two values.
func either(a, b truth) truth {
	if a == b {
		return a
	}
	return maybe
}

// set changes a fact. A change that is not confirmed may or may not have happened.
func (t *truth) set(value truth, confirmed bool) {
	if !confirmed {
		value = either(*t, value)
	}
	*t = value
}

// history has the changes of a fact. Before the first one, the fact is false.
type history []change

type change struct {
	at    time.Time
	value truth
}

func (h *history) record(value truth) {
	if n := len(*h); n == 0 || (*h)[n-1].value != value {
		*h = append(*h, change{time.Now(), value})
	}
}

// since returns yes or no if the fact has had this value all the time since t.
func (h history) since(t time.Time) truth {
	if len(h) == 0 {
		return no
	}
	value := h[len(h)-1].value
	for _, c := range slices.Backward(h) {
		if value = either(value, c.value); c.at.Before(t) {
			return value
		}
	}
	return either(value, no)
}

// now returns the present value.
func (h history) now() truth { return h.since(after(time.Second)) }

// before returns the value at an earlier time.
func (h history) before(t time.Time) truth {
	for _, c := range slices.Backward(h) {
		if c.at.Before(t) {
			return c.value
		}
	}
	return no
}

// slots are the instances that each host can have.
var slots = [...]struct{ id, service string }{
	{"web", "web"}, {"web-2", "web"}, {"db", "db"}, fileSlot: {"web-file", "web"}, tagSlot: {"cache", "cache"},
	polledSlot: {"web-http", "web"},
}

const (
	fileSlot   = 3 // defined in the settings
	tagSlot    = 4 // published by a tag
	polledSlot = 5 // with polledCheck

	versions      = 5
	backupVersion = 3 // a tag with a worse priority
	idleVersion   = 4 // a tag with weight 0 or drain
)

// port identifies a version of an instance in all answers.
type port int

func portOf(host, slot, version int) port { return port(10000 + 100*host + 10*slot + version) }

func (p port) host() int    { return int(p) / 100 % 100 }
func (p port) slot() int    { return int(p) / 10 % 10 }
func (p port) version() int { return int(p) % 10 }

// switches take instances out of traffic.
type switches struct{ maintenance, drain truth }

func (s switches) off() truth { return not(max(s.maintenance, s.drain)) }

// instance is what clients have said about one instance.
type instance struct {
	switches
	defined [versions]truth
	checked truth // it has a TTL check
	passes  truth // by the last report
	ttl     span[time.Duration]
	expires span[time.Time]
	unsaved bool // the last report came while the disk was full

	keep   span[time.Duration] // keep_critical
	passed span[time.Time]     // when the check last passed
}

// span has the limits of a value that is not known exactly.
type span[T any] struct{ least, most T }

func (i *instance) exists() truth { return slices.Max(i.defined[:]) }

// define replaces the instance by a version. -1 removes it.
func (i *instance) define(version int, confirmed bool) {
	for v := range i.defined {
		i.defined[v].set(known(v == version), confirmed)
	}
}

// result returns whether the check passes now.
func (i *instance) result() truth {
	switch now := time.Now(); {
	case now.After(i.expires.most):
		return no
	case now.Before(i.expires.least):
		return i.passes
	}
	return min(i.passes, maybe)
}

// kept returns whether the check passes now, or has passed within keep_critical.
func (i *instance) kept() truth {
	result := max(not(i.checked), i.result())
	if result == yes && i.checked == yes {
		i.passed.least = time.Now()
	}
	if result != no {
		i.passed.most = after(time.Second) // the model advances at least once a second
	}
	if i.keep.most == 0 || passed(i.passed.most.Add(i.keep.most)) {
		return result
	}
	return max(result, maybe, known(!passed(i.passed.least.Add(i.keep.least-time.Second))))
}

// report records a result of the check, which starts its TTL.
func (i *instance) report(passes truth, confirmed bool) {
	i.passes = i.result()
	i.passes.set(passes, confirmed)
	next := span[time.Time]{time.Now().Add(i.ttl.least), time.Now().Add(i.ttl.most)}
	if !confirmed {
		next = span[time.Time]{earliest(next.least, i.expires.least), latest(next.most, i.expires.most)}
	}
	i.expires = next
}

// member is the model of one host.
type member struct {
	presence
	store
	deployment
	programs
	switches
	catchUp    catchUp
	eventClock eventClock
	copy       copyModel
	index      int
	instances  [len(slots)]instance
	diskFull   bool
	runsSerf   bool
	open       history // it is neither drained nor in maintenance
	facts      map[port]*facts
}

// facts are what answers may say about a port, if its member is alive.
type facts struct{ exists, qualifies, kept, late history }

// off returns whether nothing takes the whole host out of traffic.
func (m *member) off() truth { return min(m.switches.off(), not(m.catchUp.held)) }

// record applies the rule for traffic to the present state.
func (m *member) record() {
	m.open.record(m.off())
	for slot := range m.instances {
		i := &m.instances[slot]
		open := min(m.off(), i.off(), max(not(i.checked), i.result()))
		kept := min(m.off(), i.off(), i.kept())
		late := no
		if slot == tagSlot {
			open, kept = m.off(), m.off()
		} else if slot == polledSlot {
			kept = min(open, max(m.polled(), m.timedOut()))
			late = min(open, m.answersLate())
			open = min(open, m.polled())
		}
		for version, defined := range i.defined {
			p := portOf(m.index, slot, version)
			if m.facts[p] == nil && defined != no {
				m.facts[p] = new(facts)
			}
			if f := m.facts[p]; f != nil {
				f.exists.record(defined)
				f.qualifies.record(min(defined, open, known(version != idleVersion)))
				f.kept.record(min(defined, kept, known(version != idleVersion)))
				f.late.record(min(defined, max(open, late), known(version != idleVersion)))
			}
		}
	}
}

// restore applies a start of the agent. With its data, it keeps everything that it has confirmed.
func (m *member) restore(wiped bool) {
	away := m.left || time.Since(m.changed) > resultAge
	if wiped {
		m.switches = switches{}
		m.instances = [len(slots)]instance{fileSlot: {defined: m.instances[fileSlot].defined}}
	}
	for slot := range m.instances {
		i := &m.instances[slot]
		if away {
			i.passed.least = time.Time{}
		}
		if i.unsaved {
			i.report(maybe, false)
		}
	}
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }
func latest(times ...time.Time) time.Time   { return slices.MaxFunc(times, time.Time.Compare) }
