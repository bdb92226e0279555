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
	rolloutDrain   = time.Second
	// rolloutBound is the time until a rollout has ended or is paused, once the faults have ended.
	rolloutBound = 3 * time.Minute
	// noticeBound is the time until a rollout acts on what an operator did, in a network without faults.
	noticeBound = time.Second
)

// release is the candidate of a rollout.
type release struct {
	effect
	value    string // unique, unless the rollout is an undo
	previous string // the stable value at the start
	options  step
	at       time.Time
	several  bool // hosts served at the start
	deploy   bool // it has the rules of gossip deploy
	undo     bool
	watch    time.Duration  // 0 once it may be an undo in an outage
	down     [maxHosts]bool // at the start, the stable value had made its check critical
	// unselected is whether it leaves out a host that has the handler, and serves.
	unselected truth

	// From the response to the start.
	id      string
	waves   map[int]int // by host
	refused bool

	// What operators did. Each is recorded before the request is sent.
	ordered     time.Time // the last pause, resume or abort
	halted      bool      // by a pause or a freeze, at any time
	paused      time.Time // since when; zero after any other request
	frozen      time.Time // since when; zero after a resume that follows the thaw
	approved    bool      // by a resume when the waves before the approval may have passed
	insisted    bool      // by a resume when one host served at most
	aborted     bool
	abortTaken  bool // an agent has confirmed the abort
	overwritten bool
	// split means that an operator has taken it over while its driver was running elsewhere, or had
	// already promoted it. Then the promotion wins over a rollback.
	split bool

	promoted   bool                // an agent has had it as its stable value
	rolledBack bool                // an agent has reported that state
	got        [maxHosts]time.Time // when each host first read or ran it
	ran        [maxHosts]bool      // the handler has begun with it
	passed     [maxHosts]bool      // an agent has reported it as updated before any failure
	before     [maxHosts]levels    // the worst since just before the start, while the host did not run it
}

// deployment is what the model knows about the release on one host.
type deployment struct {
	server     server
	retired    bool // by an operator
	retiredAt  time.Time
	maintained time.Time // since when it is in maintenance; zero if it may not be
	forgotten  string    // the handler has run with it, and the agent stopped before its disk had room for that
	cause      *release  // of the latest run of the handler; nil if that was not part of a rollout

	// When each of these was last true.
	lost    time.Time // others may have missed the host
	out     time.Time // it was retired
	rushed  time.Time // it was put back into traffic before its checks could pass
	unclear time.Time // its service was stopped, but it had been retired since before its handler ran
	served  time.Time // it served
	idled   time.Time // the opposite, or its handler ran
	ailing  time.Time // a check was worse than usual
	failing time.Time // the same, or its last run was
	reached [len(siteChecks)][critical + 1]time.Time

	drained time.Time // since when it drains; zero if it does not
}

// rolloutLog has the releases of all clients.
type rolloutLog struct {
	unavailable int // -max-unavailable of all rollouts; 0 if the scenario has none
	values      int
	releases    []*release
	faulted     bool      // the scenario has had more than the ordinary work of operators
	disrupted   time.Time // when the network or a store last had a fault
	degraded    time.Time // when a site that usually serves last did not
	put         time.Time // the last plain write
	protected   bool
	barred      []string  // values whose plain write had to be refused
	toggled     time.Time // the last freeze or thaw
	thawed      time.Time // from then on, no agent is frozen
}

// newValue returns a unique value with the effect that a step describes.
func (m *model) newValue(s step) string {
	words := []string{"plain"}
	for _, word := range s.words {
		switch name, _, _ := strings.Cut(word, "="); name {
		case "good", "handler", "check", "late":
			words[0] = word
		case "breaks", "warning", "on", "after", "slow":
			words = append(words, word)
		}
	}
	words[0] += fmt.Sprint("-", m.values)
	m.values++
	return toRelease.Replace(strings.Join(words, " "))
}

func (m *model) newRollout(value, previous string, options step) *release {
	r := &release{effect: effectOf(value), value: value, previous: previous, options: options, at: time.Now()}
	r.halted, r.overwritten = !passed(m.thawed), time.Since(m.put) < noticeBound
	r.deploy, r.watch, r.unselected = m.members[0].server.setup.has("deploy"), rolloutWatch, no
	servers := 0
	for _, h := range m.runningIn(0) {
		for c := range siteChecks {
			for l, at := range h.reached[c] {
				if time.Since(at) < reportLag+time.Second { // the model advances at least once a second
					r.before[h.index][c] = level(l)
				}
			}
		}
		s := h.server
		serves := time.Since(h.idled) > 3*time.Second && time.Since(h.ailing) > s.checkLag()
		if serves {
			servers++
		}
		switch {
		case r.selects(h) || s.bare() || options.has("force"):
		case serves:
			r.unselected = yes
		case r.unselected == no && (options.has("all") || time.Since(h.served) < s.checkLag()):
			r.unselected = maybe
		}
		r.down[h.index] = s.running == previous && s.effect.level(h.index, siteChecks[0]) == critical &&
			passed(s.since.Add(s.effect.delay()+2*reportLag))
	}
	r.several = servers > 1
	m.releases = append(m.releases, r)
	return r
}

// candidate returns the latest rollout with a value or an ID, or nil.
func (m *model) candidate(name string) *release {
	for _, r := range slices.Backward(m.releases) {
		if name != "" && (r.value == name || r.id == name) {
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
	servers := 0
	for _, h := range m.runningIn(0) {
		if time.Since(h.idled) > noticeBound {
			servers++
		}
	}
	for _, r := range m.releases {
		switch r.ordered = time.Now(); action {
		case "pause":
			r.halted = true
			continue
		case "abort":
			r.aborted = true
		case "resume":
			r.insisted = r.insisted || servers <= 1
			r.approved = r.approved || m.unwatched(r, r.options.number("approve")) == nil
			if time.Until(m.thawed) <= noticeBound {
				r.frozen = time.Time{}
			}
		}
		r.paused = time.Time{}
	}
}

// freezing must be called before an operator freezes or thaws the store.
func (m *model) freezing(on bool) {
	if m.toggled = time.Now(); on {
		m.thawed = after(24 * time.Hour)
	}
	for _, r := range m.releases {
		r.halted = r.halted || on
	}
}

// froze applies the response.
func (m *model) froze(on, confirmed bool) {
	if confirmed && !on {
		m.thawed = after(noticeBound)
	}
	for _, r := range m.releases {
		if confirmed && on && r.frozen.IsZero() {
			r.frozen = time.Now()
		}
	}
}

// serves reports whether the site of a host is fit for traffic, apart from the drains of rollouts.
func (m *member) serves() bool { return m.running && !m.retired && m.server.levels().allow("site") }

// trackServers records the true state of the checks.
func (m *model) trackServers() {
	now := time.Now()
	for _, h := range m.members {
		if h.starts == 0 {
			continue
		}
		s := h.server
		present, usual := s.levels(), s.usual()
		serves := h.serves()
		for at, is := range map[*time.Time]bool{
			&h.out: h.retired, &h.served: serves, &h.idled: !serves || !passed(s.busy), &h.ailing: present != usual,
			&m.degraded: !serves && usual.allow("site"),
		} {
			if is {
				*at = now
			}
		}
		for c, l := range present {
			if h.reached[c][l] = now; l != usual[c] || s.probed[c] > usual[c] {
				h.failing = now
			}
			for _, r := range m.releases {
				if s.running != r.value {
					r.before[h.index][c] = max(r.before[h.index][c], l)
				}
			}
		}
	}
}

// trackUndos lets an undo skip its watches if no host may serve without it.
func (m *model) trackUndos() {
	for _, r := range m.releases {
		if r.undo && !m.anyHost(func(h *member) bool { return r.selects(h) && m.reliable(h, r) && r.before[h.index].allow("site") }) {
			r.watch = 0
		}
	}
}

// urgent reports whether an undo has begun in an outage of all hosts.
func (m *model) urgent(r *release) bool {
	return r.undo && !r.options.has("all") && !m.anyHost(func(h *member) bool { return !m.reliable(h, r) || !r.down[h.index] })
}

// restores reports whether it is the undo of a deploy, which continues past hosts that fail.
func (r *release) restores() bool { return r.undo && r.deploy }

// passesOver reports whether it may continue without the watch of a host.
func (r *release) passesOver(h *member) bool {
	return r.restores() && r.reached(h) && r.worsens(h, h.server.usual())
}

// mustRestore reports whether the undo of a deploy cannot fail twice before a host has passed.
func (m *model) mustRestore(r *release) bool {
	failing, proving := 0, 0
	for _, h := range m.runningIn(0) {
		if !m.reliable(h, r) || h.server.bare() || h.server.outage.After(r.at) || r.worsens(h, h.server.usual()) {
			failing++
		} else if m.proves(h, r) == yes {
			proving++
		}
	}
	return r.restores() && m.undisturbed(r) && failing < 2 && proving > 0
}

// mayRefuse reports whether an operator can expect that a start is refused in a healthy cluster.
func (m *model) mayRefuse(r *release) bool {
	bare := m.anyHost(func(h *member) bool { return h.server.bare() })
	included := m.anyHost(func(h *member) bool { return h.running && h.out.Before(r.at.Add(-noticeBound)) })
	return r.unselected != no || r.deploy && (bare && !r.undo || !included)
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

// reliable reports whether a host is steady, and no operator has taken it out of traffic.
func (m *model) reliable(h *member, r *release) bool { return m.steady(h, r) && h.out.Before(r.at) }

// undisturbed reports whether all hosts are steady.
func (m *model) undisturbed(r *release) bool {
	return !m.anyHost(func(h *member) bool { return !m.steady(h, r) })
}

func (m *model) anyHost(f func(*member) bool) bool {
	return slices.ContainsFunc(m.members[:], func(h *member) bool { return h.starts > 0 && f(h) })
}

func (r *release) selects(h *member) bool {
	only := r.options.number("only")
	return only == 0 || h.index < only
}

func (r *release) reached(h *member) bool { return !r.got[h.index].IsZero() }

// firstWave returns the number of hosts that the operator has allowed in it.
func (r *release) firstWave() int {
	if first, _, ok := strings.Cut(r.options.option("waves"), ","); ok {
		return int(first[0] - '0')
	}
	return maxHosts
}

// judged returns the levels of the checks that the options put in question. The others pass.
func (r *release) judged(l levels) levels {
	for i, c := range siteChecks {
		all := r.options.has("all")
		if c.name == r.options.option("ignore") || c.instance == "worker" && !all || c.instance == "green" && r.options.has("blue") && !all {
			l[i] = passing
		}
	}
	return l
}

// worsens reports whether the handler of a host fails, or a check in question gets worse than before.
// In a deploy, the host also fails if it stays critical.
func (r *release) worsens(h *member, before levels) bool {
	judged := r.judged(h.server.with(r.effect))
	for c, l := range judged {
		if l > before[c] || r.deploy && !judged.allow("site") {
			return !h.server.bare()
		}
	}
	return r.refuses(h.index) && !h.server.bare()
}

// fails reports whether a host cannot pass its first watch with the candidate.
func (r *release) fails(h *member) bool {
	return !r.outlasts() && r.worsens(h, r.before[h.index])
}

// outlasts reports whether the effect of the candidate can begin after the first watch.
func (r *release) outlasts() bool { return r.delay() > 0 && r.delay() >= r.watch }

// proves returns whether a host that has passed shows that the candidate is good.
func (m *model) proves(h *member, r *release) truth {
	l := h.server.with(r.effect)
	if h.server.bare() {
		l = h.server.usual()
	}
	handles := func(o *member) bool { return r.selects(o) && !o.server.bare() }
	switch judged := r.judged(l); {
	case !r.selects(h) || r.fails(h):
		return no
	case h.server.bare() && m.anyHost(func(o *member) bool { return handles(o) && m.steady(o, r) }):
		return no
	case h.server.bare() && m.anyHost(handles):
		return maybe
	case l.allow("site"):
		return yes
	case judged.allow("site") || r.options.has("all") && judged.allow("worker") || r.outlasts():
		return maybe
	}
	return no
}

// unwatched returns a reliable host of the first waves that cannot have passed its watch, or nil.
func (m *model) unwatched(r *release, waves int) *member {
	for _, h := range m.members {
		if r.passesOver(h) {
			continue
		}
		if wave := r.waves[h.index]; wave > 0 && wave <= waves && m.reliable(h, r) && (!r.reached(h) || time.Since(r.got[h.index]) < r.watch) {
			return h
		}
	}
	return nil
}

// mayFail reports whether an operator can expect a failure, in a scenario without faults.
func (m *model) mayFail(r *release) bool {
	return !m.anyHost(func(h *member) bool { return m.reliable(h, r) && m.proves(h, r) == yes }) ||
		m.anyHost(func(h *member) bool {
			return r.selects(h) && (r.worsens(h, h.server.usual()) || latest(h.server.outage, h.rushed, h.unclear).After(r.at) ||
				h.server.bare() && h.ailing.After(r.at))
		})
}

// mayPause is the same for a pause, apart from that for an approval.
func (m *model) mayPause(r *release) bool {
	short := m.degraded.After(r.at.Add(-m.members[0].server.checkLag())) ||
		m.anyHost(func(h *member) bool { return h.out.After(r.at.Add(-noticeBound)) })
	stableFails := m.anyHost(func(h *member) bool {
		stable := effectOf(r.previous)
		return h.server.outage.After(r.at) || h.server.with(stable) != h.server.usual() || stable.refuses(h.index) || h.out.After(r.at)
	})
	switch {
	case !m.undisturbed(r): // its driver, or several members, may have left
		return true
	case stableFails && (r.aborted || m.mayFail(r)):
		return true
	case r.abortTaken:
		return false
	}
	breaks := r.restores() && r.verb != "handler" && m.anyHost(r.passesOver)
	return r.halted || breaks || r.options.option("failure") == "pause" && m.mayFail(r) ||
		!r.options.has("force") && (short || m.anyHost(r.breaksWorker))
}

// breaksWorker reports whether the candidate has made the service critical that is not selected. Its
// checks keep their interval, so they may also show only now that the stable value has done that.
func (r *release) breaksWorker(h *member) bool {
	s := h.server
	return r.reached(h) && !r.options.has("all") && s.usual().allow("worker") &&
		(!s.with(r.effect).allow("worker") || !s.with(effectOf(r.previous)).allow("worker"))
}
