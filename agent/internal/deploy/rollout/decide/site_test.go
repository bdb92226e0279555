package decide

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// This file simulates the hosts, the database and the requests of a site during whole deploys. Times
// are in seconds from the start of the first deploy.

const (
	usualErrors = 0.005 // the share of requests that fail with each release
	installTime = 8
	recentTime  = 15 // what load balancers report at the start
)

// site describes a deploy with the default options. Requests arrive at random. Checks always pass.
type site struct {
	hosts             int
	rate              float64 // requests a second for each host
	stable, candidate float64 // the shares that fail
	// burst adds eight errors: from a scanner within four seconds, or for the first requests of a host.
	burst bool

	exhausts  float64 // the share that fails on all hosts, soon after one has the candidate
	breaksOld bool    // the first install breaks the stable release for good
	away      int     // for so long, from any moment, the database fails all requests
	scanned   float64 // the share that a scanner adds on all hosts, from any moment on
	page      bool    // a maintenance page fails all requests, from just before the deploy on

	// full is the share of their capacity that the hosts use. Those that serve then get the requests of
	// those that install, and shed what they have no room for.
	full    float64
	install int // replaces installTime

	stuck     float64 // the share that fails on one host until any restart
	broken    float64 // the share that always fails on one host
	lastFails bool    // the install fails on the last host
	lastWorse bool    // the candidate fails all requests on the last host

	undo     bool
	accepts  bool // the deploy has the max-errors 100%
	watch    int  // replaces the default
	repeats  bool // the command is repeated within 20 s after a rollback
	replaced bool // a second job aborts the deploy at any moment, and deploys such a release, too
	takeover bool // the driver loses its memory at any moment
	oldPlan  bool // the plan is one that version 0.7.0 has stored
}

// ending is the verdict of a simulated deploy.
type ending struct {
	Progress
	promoted  bool
	seconds   int
	firstWave int // in which requests to the candidate were counted
	admitted  int // the second of the last admission
	moment    int // see siteRun; like the other times, from the start of this job
}

type siteHost struct {
	name      string
	candidate bool
	restarted bool
	ready     int         // when its last install ends
	counts    []Responses // cumulative, for each second
}

// siteRun is a site with one seed.
type siteRun struct {
	site
	random *rand.Rand
	all    []*siteHost
	named  map[string]*siteHost
	last   *siteHost // in the plan
	now    int

	moment   int // of what happens "at any moment"
	sick     int // the host that is stuck or broken
	leakTime int // that the candidate needs to exhaust the database
	migrated bool

	victim, scanAt      int
	burstLeft, scanRate uint64 // without a rate, the burst hits the first requests
}

func poisson(random *rand.Rand, mean float64) (n uint64) {
	if mean > 20 {
		return uint64(max(0, math.Round(mean+random.NormFloat64()*math.Sqrt(mean))))
	}
	for at := random.ExpFloat64(); at < mean; at += random.ExpFloat64() {
		n++
	}
	return n
}

func draw(random *rand.Rand, requests, share float64) Responses {
	failed := poisson(random, requests*share)
	return Responses{failed + poisson(random, requests*(1-share)), failed}
}

// usualTime is how long a deploy without errors takes.
func (s site) usualTime() int { return map[int]int{1: 18, 2: 36, 4: 52, 50: 78}[s.hosts] }

// deploy returns the verdict of the last job.
func (s site) deploy(seed uint64) ending {
	random := rand.New(rand.NewPCG(seed, 0))
	w := &siteRun{
		site:      s,
		random:    random,
		named:     map[string]*siteHost{},
		now:       -recentTime,
		moment:    random.IntN(s.usualTime()),
		sick:      random.IntN(s.hosts),
		leakTime:  random.IntN(6),
		victim:    random.IntN(s.hosts) * random.IntN(2),
		scanAt:    1 + random.IntN(10),
		burstLeft: uint64(8 * count(s.burst)),
		scanRate:  seed % 2 * 2 << random.IntN(3),
	}
	for i := range s.hosts {
		h := &siteHost{name: fmt.Sprint(i), ready: -never, counts: make([]Responses, 1, 128)}
		w.all = append(w.all, h)
		w.named[h.name] = h
	}
	w.pass(recentTime)

	e := w.job(w.withOutage(w.recent(recentTime)))
	if e.State != api.RolloutRollingBack || !s.repeats && !s.replaced {
		return e
	}

	w.replaced = false
	w.pass(random.IntN(20) * count(s.repeats))
	recent := w.recent(recentTime)
	if NeedsFreshCount(recent) {
		seconds := int(FreshCountTime.Seconds())
		w.pass(seconds)
		recent = w.recent(seconds)
	} else {
		recent = w.withOutage(recent)
	}
	return w.job(recent)
}

// withOutage counts as a start does, and returns the responses for the plan.
func (w *siteRun) withOutage(recent map[string]Responses) map[string]Responses {
	if w.undo || w.oldPlan {
		return recent
	}

	first := int(FirstCountTime.Seconds())
	more := int(FreshCountTime.Seconds())
	w.pass(first)
	if !NeedsLongerCount(w.recent(first)) {
		return recent
	}
	w.pass(more)
	if counted := w.recent(first + more); ShowsOutage(counted) {
		return counted
	}
	return recent
}

func (w *siteRun) recent(seconds int) map[string]Responses {
	recent := map[string]Responses{}
	for _, h := range w.all {
		last := len(h.counts) - 1
		recent[h.name] = h.counts[last].minus(h.counts[last-seconds])
	}
	return recent
}

// pass sends the requests of some seconds.
func (w *siteRun) pass(seconds int) {
	for range seconds {
		shared := w.sharedErrors()
		rate, shed := w.load()
		for i, h := range w.all {
			var added Responses
			if w.now > h.ready {
				added = draw(w.random, rate, max(shared, shed, w.ownErrors(i)))
				if h.candidate && i == w.victim {
					added = w.withBurst(added, w.now-h.ready)
				}
			}
			h.counts = append(h.counts, h.counts[len(h.counts)-1].plus(added))
		}
		w.now++
	}
}

// load returns the requests a second of each host that serves, and the share that it sheds.
func (w *siteRun) load() (rate, shed float64) {
	serving := 0
	for _, h := range w.all {
		serving += count(w.now > h.ready)
	}
	if w.full == 0 || serving == 0 {
		return w.rate, 0
	}

	rate = w.rate * float64(w.hosts) / float64(serving)
	capacity := w.rate / w.full
	return rate, max(0, 1-capacity/rate)
}

// sharedErrors returns the share of requests that fail on all hosts.
func (w *siteRun) sharedErrors() float64 {
	leaks := func(h *siteHost) bool { return h.candidate && w.now > h.ready+w.leakTime }
	switch {
	case w.page && w.now >= 0, w.now >= w.moment && w.now < w.moment+w.away:
		return 1
	case w.exhausts > 0 && slices.ContainsFunc(w.all, leaks):
		return w.exhausts
	case w.now >= w.moment:
		return w.scanned
	}
	return 0
}

// ownErrors returns the share of requests that fail because of a host or its release.
func (w *siteRun) ownErrors(i int) float64 {
	h := w.all[i]
	share := w.stable
	switch {
	case h.candidate && w.lastWorse && h == w.last, !h.candidate && w.breaksOld && w.migrated:
		return 1
	case h.candidate:
		share = w.candidate
	}

	if i != w.sick {
		return share
	}
	if h.restarted {
		return max(share, w.broken)
	}
	return max(share, w.broken, w.stuck)
}

func (w *siteRun) withBurst(r Responses, age int) Responses {
	var extra uint64
	if w.scanRate == 0 {
		extra = min(w.burstLeft, r.Total-r.Errors)
	} else if age >= w.scanAt {
		extra = min(w.burstLeft, w.scanRate)
		r.Total += extra
	}
	r.Errors += extra
	w.burstLeft -= extra
	return r
}

func (w *siteRun) plan(recent map[string]Responses) (Rollout, Cluster) {
	options, _ := api.RolloutOptions{Service: "web", Deploy: true}.Complete()
	if w.watch > 0 {
		options.Watch = new(api.Duration(time.Duration(w.watch) * time.Second))
	}
	if w.accepts {
		options.MaxErrors = "100%"
	}
	var selected []Selected
	for _, h := range w.all {
		selected = append(selected, Selected{Name: h.name, Serves: 1})
	}

	plan, _ := NewPlan(kind.Deploy, options, selected, recent)
	if w.undo || w.oldPlan {
		plan, _ = NewPlan(kind.Undo, options, selected, recent) // has no answer
	}
	plan.ID = "id"
	plan.Version = 1
	if w.undo {
		plan.Undoes = "earlier"
	}

	c := Cluster{Servers: map[string]int{"web": w.hosts}}
	for _, m := range plan.Members {
		c.Members = append(c.Members, Member{Name: m.Name, Wave: m.Wave, Up: true, Serves: []string{"web"}})
		w.last = w.named[m.Name]
	}
	return Rollout{Plan: plan, Progress: map[string]Progress{}, Reports: map[string]Report{}}, c
}

// job runs one deploy until its promotion, a pause, or the end of its rollback.
func (w *siteRun) job(recent map[string]Responses) ending {
	r, c := w.plan(recent)
	e := ending{moment: w.moment - w.now}
	var d Driver
	counters := map[Counter]Responses{}
	for second := range 2000 {
		if w.now == w.moment && w.takeover {
			d = Driver{}
		}
		if w.now == w.moment && w.replaced {
			r.Order = Order{Seq: 1, Action: api.RolloutAbort}
		}

		w.finishInstalls(r)
		w.pass(1)
		for _, h := range w.all {
			id := Counter{"lb", h.name}
			latest := h.counts[len(h.counts)-1]
			if e.firstWave == 0 && h.candidate && latest != counters[id] {
				e.firstWave = e.Wave
			}
			counters[id] = latest
		}

		c.Now = start.Add(time.Duration(second) * time.Second)
		d.Count(r, counters, "")
		next := d.Decide(r, c)
		p := next.Progress
		if e.State != api.RolloutRollingBack {
			e.Progress = p
			e.promoted = next.Promote
			e.seconds = second
		}
		if p.State == api.RolloutRolledBack {
			e.State = api.RolloutRollingBack // also if no host had to return
		}
		if next.Promote || p.State.Ended() || p.Halt != "" {
			break
		}

		r.Progress[r.Driver()] = p
		w.beginInstalls(r, p.Return, api.PhaseReturning)
		if w.beginInstalls(r, p.Admit, api.PhaseApplying) {
			e.admitted = second
		}
	}
	return e
}

func (w *siteRun) beginInstalls(r Rollout, names []string, phase api.RolloutPhase) (begun bool) {
	for _, name := range names {
		if r.Reports[name].Phase == phase {
			continue
		}
		h := w.named[name]
		h.candidate = phase == api.PhaseApplying
		h.restarted = true
		h.ready = w.now - 1 + cmp.Or(w.install, installTime)
		r.Reports[name] = Report{ID: r.Plan.ID, Phase: phase, Touched: true}
		w.migrated = true
		begun = true
	}
	return begun
}

func (w *siteRun) finishInstalls(r Rollout) {
	for _, h := range w.all {
		if h.ready != w.now {
			continue
		}
		report := Report{ID: r.Plan.ID, Phase: api.PhaseUpdated, Touched: true}
		if w.lastFails && h == w.last {
			h.candidate = false
			report.Error = "no space"
		}
		if !h.candidate {
			report.Phase = api.PhaseReturned
		}
		r.Reports[h.name] = report
	}
}
