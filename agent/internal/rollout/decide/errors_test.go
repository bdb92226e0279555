package decide

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

var simulatedSeeds = flag.Uint64("seeds", 100, "Deploys for each cell of TestErrorRule")

// usualErrors is the share of requests that fail with each release.
const usualErrors = 0.005

// site describes a deploy with the default options. Requests arrive at random, and a host needs eight
// seconds for its update.
type site struct {
	hosts             int
	rate              float64 // requests a second for each host
	stable, candidate float64 // the shares that fail
	// burst adds eight errors: from a scanner within four seconds, or for the first requests of a host.
	burst bool
	undo  bool
}

// ending is the result of a simulated deploy.
type ending struct {
	Progress
	promoted  bool
	seconds   int
	firstWave int // in which requests to the candidate were counted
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

func (s site) plan(random *rand.Rand) (Rollout, Cluster) {
	options, _ := api.RolloutOptions{Service: "web", Deploy: true}.Complete()
	var selected []Selected
	recent := map[string]Responses{}
	for i := range s.hosts {
		selected = append(selected, Selected{Name: fmt.Sprint(i), Serves: 1})
		recent[fmt.Sprint(i)] = draw(random, 15*s.rate, s.stable)
	}
	plan, _ := Arrange(options, selected)
	plan.ID, plan.Version = "id", 1
	plan.NoteRequests(recent)
	if s.undo {
		plan.Undoes = "earlier"
	}
	c := Cluster{Servers: map[string]int{"web": s.hosts}}
	for _, m := range plan.Members {
		c.Members = append(c.Members, Member{Name: m.Name, Wave: m.Wave, Up: true, Serves: []string{"web"}})
	}
	return Rollout{Plan: plan, Progress: map[string]Progress{}, Reports: map[string]Report{}}, c
}

func (s site) deploy(seed uint64) (e ending) {
	random := rand.New(rand.NewPCG(seed, 0))
	r, c := s.plan(random)
	burst, scanner := uint64(8*count(s.burst)), seed%2 == 0
	victim, scanAt, scanRate := random.IntN(s.hosts)*random.IntN(2), 1+random.IntN(10), uint64(2)<<random.IntN(3)
	var d Driver
	counters, updated := map[Counter]Responses{}, map[string]int{}
	for ; e.seconds < 1000; e.seconds++ {
		for i, m := range c.Members {
			var added Responses
			switch at, admitted := updated[m.Name]; {
			case !admitted:
				added = draw(random, s.rate, s.stable)
			case e.seconds == at:
				r.Reports[m.Name] = Report{ID: r.Plan.ID, Phase: api.PhaseUpdated, Touched: true}
			case e.seconds > at:
				added = draw(random, s.rate, s.candidate)
				var extra uint64
				if i == victim && !scanner {
					extra = min(burst, added.Total-added.Errors)
				} else if i == victim && e.seconds >= at+scanAt {
					extra = min(burst, scanRate)
					added.Total += extra
				}
				added.Errors += extra
				burst -= extra
				if added.Total > 0 && e.firstWave == 0 {
					e.firstWave = e.Wave
				}
			}
			counters[Counter{"lb", m.Name}] = counters[Counter{"lb", m.Name}].plus(added)
		}
		d.Count(r, counters, "")
		c.Now = start.Add(time.Duration(e.seconds) * time.Second)
		next := d.Decide(r, c)
		e.Progress, e.promoted = next.Progress, next.Promote
		if e.promoted || e.State != api.RolloutRunning || e.Halt != "" {
			break
		}
		r.Progress[r.Driver()] = e.Progress
		for _, name := range e.Admit {
			if updated[name] == 0 {
				updated[name], r.Reports[name] = e.seconds+8, Report{ID: r.Plan.ID, Phase: api.PhaseApplying, Touched: true}
			}
		}
	}
	return e
}

func TestErrorRule(t *testing.T) {
	t.Parallel()
	arrives := func(_ site, e ending) bool { return e.promoted }
	stops := func(_ site, e ending) bool {
		return e.firstWave == 0 || e.State == api.RolloutRollingBack && e.Wave == e.firstWave
	}
	// One window would give its verdict after ten errors, or at the end of the watch.
	stopsSoon := func(s site, e ending) bool {
		return e.State == api.RolloutRollingBack && e.Wave == 1 && float64(e.seconds) <= 8+min(10/(s.rate*s.candidate), 10)+20
	}
	onTime := func(s site, e ending) bool {
		return e.promoted && e.seconds == map[int]int{2: 36, 4: 52, 50: 78}[s.hosts]
	}
	for name, c := range map[string]struct {
		site
		minRate float64
		holds   func(site, ending) bool
		percent uint64
	}{
		"no errors":             {site{}, 0, onTime, 100},
		"good, with a burst":    {site{stable: usualErrors, candidate: usualErrors, burst: true}, 0, arrives, 98},
		"each request fails":    {site{stable: usualErrors, candidate: 1}, 0, stops, 100},
		"30% fail":              {site{stable: usualErrors, candidate: 0.3}, 3, stopsSoon, 99},
		"30% fail, as before":   {site{stable: 0.3, candidate: 0.3}, 1, arrives, 98},
		"fix":                   {site{stable: 1, candidate: usualErrors}, 0, arrives, 100},
		"fix without effect":    {site{stable: 1, candidate: 1}, 0, arrives, 100},
		"undo":                  {site{stable: 1, candidate: usualErrors, undo: true}, 0, arrives, 100},
		"undo without effect":   {site{stable: 1, candidate: 1, undo: true}, 0, arrives, 100},
		"undo breaks each page": {site{stable: usualErrors, candidate: 1, undo: true}, 0, stops, 99},
	} {
		var figures []string
		for _, c.hosts = range []int{2, 4, 50} {
			for _, c.rate = range []float64{0.2, 1, 3, 10, 100} {
				if c.rate < c.minRate || testing.Short() && c.hosts > 2 {
					continue
				}
				var held uint64
				var miss ending
				for seed := range *simulatedSeeds {
					if e := c.deploy(seed); c.holds(c.site, e) {
						held++
					} else {
						miss = e
					}
				}
				figures = append(figures, fmt.Sprintf("%dx%v: %d", c.hosts, c.rate, held))
				if 100*held < c.percent**simulatedSeeds {
					t.Errorf("%s, %+v: holds for %d deploys, want %d%%; one ends with %+v", name, c.site, held, c.percent, miss)
				}
			}
		}
		t.Logf("%s, by hosts and rate: %s", name, strings.Join(figures, ", "))
	}
}

func TestOnlyHostIsComparedWithItsPast(t *testing.T) {
	t.Parallel()
	for _, undo := range []bool{false, true} {
		for stable, want := range map[float64]bool{0: false, 1: true} {
			if e := (site{hosts: 1, rate: 3, stable: stable, candidate: 1, undo: undo}).deploy(1); e.promoted != want {
				t.Errorf("undo %v, with a share of %v before: got %+v", undo, stable, e)
			}
		}
	}
}

// The errors of the candidate must not pass for those of the stable value while a report is on its way.
func TestAdmittedMemberIsNoBaseline(t *testing.T) {
	t.Parallel()
	r := Rollout{Plan: testPlan()}
	r.Progress = map[string]Progress{r.Driver(): {Admit: []string{"a"}}}
	var d Driver
	d.Count(r, map[Counter]Responses{{"lb", "a"}: {}, {"lb", "b"}: {}}, "")
	d.Count(r, map[Counter]Responses{{"lb", "a"}: {100, 100}, {"lb", "b"}: {100, 1}}, "")
	if want := (Responses{100, 1}); d.errors.recent != want {
		t.Errorf("got %v, want %v", d.errors.recent, want)
	}
}
