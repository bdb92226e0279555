package decide

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

var simulatedSeeds = flag.Uint64("seeds", 100, "Deploys for each cell of TestErrorRule")

// errorRow is what must hold for a site, from a number of hosts and a rate on.
type errorRow struct {
	name string
	site
	minHosts int
	minRate  float64
	holds    func(site, ending) bool
	percent  uint64
}

// usual gives both releases of a site at least the usual errors.
func usual(s site) site {
	s.stable = max(s.stable, usualErrors)
	s.candidate = max(s.candidate, usualErrors)
	return s
}

// errorRows returns the main promises, and their variants. To set a limit, run the row with -seeds 1000,
// and subtract three standard deviations of 100 seeds from its worst cell.
func errorRows() (main, variants []errorRow) {
	arrives := func(_ site, e ending) bool { return e.promoted }
	onTime := func(s site, e ending) bool { return e.promoted && e.seconds == s.usualTime() }
	arrivesSoon := func(s site, e ending) bool { return e.promoted && e.seconds <= s.usualTime()+60 }
	// On a busy site, the latest requests to the stable release are all from the watch, and none failed.
	arrivesUnlessBusy := func(s site, e ending) bool { return e.promoted || s.hosts == 2 && s.rate > 10 }
	pauses := func(_ site, e ending) bool { return e.HaltCode == codeFailed }
	rollsBack := func(_ site, e ending) bool { return e.State == api.RolloutRollingBack }
	stops := func(s site, e ending) bool { return e.firstWave == 0 || rollsBack(s, e) && e.Wave == e.firstWave }
	inAMinute := func(s site, e ending) bool { return rollsBack(s, e) && e.seconds <= 60 }
	// One window would give its verdict after ten errors, or at the end of the watch.
	stopsSoon := func(s site, e ending) bool {
		return rollsBack(s, e) && e.Wave == 1 && float64(e.seconds) <= installTime+min(10/(s.rate*s.candidate), 10)+20
	}
	servesAtMost := func(seconds int) func(site, ending) bool {
		return func(s site, e ending) bool { return rollsBack(s, e) && e.seconds <= e.admitted+installTime+seconds }
	}
	admitsNoMore := func(_ site, e ending) bool { return e.admitted <= e.moment+5 }

	main = []errorRow{
		{"no errors", site{}, 1, 0, onTime, 100},
		{"good, with a burst", usual(site{burst: true}), 1, 0, arrives, 98},
		{"each request fails", usual(site{candidate: 1}), 2, 0, stops, 100},
		{"30% fail", usual(site{candidate: 0.3}), 2, 3, stopsSoon, 99},
		{"30% fail, as before", site{stable: 0.3, candidate: 0.3}, 2, 1, arrives, 98},
		{"fix", usual(site{stable: 1}), 1, 0, arrives, 100},
		{"fix without effect", site{stable: 1, candidate: 1}, 2, 0, arrives, 100},
		{"undo", usual(site{stable: 1, undo: true}), 2, 0, arrives, 100},
		{"undo without effect", site{stable: 1, candidate: 1, undo: true}, 2, 0, arrives, 100},
		{"undo breaks each page", usual(site{candidate: 1, undo: true}), 2, 0, stops, 99},
		{"exhausts the database", usual(site{exhausts: 1}), 1, 3, inAMinute, 99},
		{"away for 5 s", usual(site{away: 5}), 1, 3, arrivesSoon, 98},
		{"away for long, repeated", usual(site{away: never, repeats: true}), 1, 3, arrives, 98},
		{"30% fail, a host was stuck", usual(site{candidate: 0.3, stuck: 1}), 2, 3, rollsBack, 99},
		{"a host stays broken", usual(site{broken: 1}), 1, 3, arrives, 98},
		{"breaks the old release", usual(site{breaksOld: true}), 1, 3, arrives, 98},
		{"58% failed, all fail now", site{stable: 0.58, candidate: 1}, 1, 3, rollsBack, 99},
	}

	variants = []errorRow{
		// The hosts share a database.
		{"exhausts it, quiet site", usual(site{exhausts: 1}), 1, 1, inAMinute, 99},
		{"exhausts it in part", usual(site{exhausts: 0.4}), 1, 3, rollsBack, 99},
		{"exhausts it, long watch", usual(site{exhausts: 1, watch: 600}), 1, 3, inAMinute, 99},
		{"exhausts it, repeated", usual(site{exhausts: 1, repeats: true}), 1, 3, inAMinute, 99},
		{"exhausts it, second job", usual(site{exhausts: 1, replaced: true}), 1, 3, inAMinute, 99},
		{"exhausts it, takeover", usual(site{exhausts: 1, takeover: true}), 1, 3, inAMinute, 99},
		{"away for 5 s, second job", usual(site{away: 5, replaced: true}), 1, 3, arrives, 98},
		{"away for 5 s, full disk", usual(site{away: 5, lastFails: true}), 2, 3, rollsBack, 94},
		{"away for long", usual(site{away: never}), 2, 3, admitsNoMore, 99},
		{"away for 45 s, repeated", usual(site{away: 45, repeats: true}), 1, 3, arrives, 98},
		{"breaks it, full disk", usual(site{breaksOld: true, lastFails: true}), 2, 3, pauses, 99},

		// All requests fail on purpose.
		{"maintenance page", usual(site{page: true}), 2, 3, arrives, 98},
		{"maintenance page, 100%", usual(site{page: true, accepts: true}), 1, 0, onTime, 100},
		{"all fail, 100%", usual(site{candidate: 1, accepts: true}), 1, 0, onTime, 100},
		{"100%, full disk", usual(site{page: true, accepts: true, lastFails: true}), 2, 0, rollsBack, 100},

		// A host sheds requests while another installs.
		{"three quarters full", usual(site{full: 0.75, install: 25}), 2, 3, arrivesUnlessBusy, 87},
		{"exhausts it in part, slow install", usual(site{exhausts: 0.4, install: 25}), 1, 3, rollsBack, 99},

		// Hosts are sick before the deploy.
		{"30% fail, half stuck", usual(site{candidate: 0.3, stuck: 0.45}), 2, 3, rollsBack, 99},
		{"30% fail, stuck, repeated", usual(site{candidate: 0.3, stuck: 1, repeats: true}), 2, 10, rollsBack, 98},
		// At this rate, the fresh count can have too few requests to show that the service is healthy.
		{"30% fail, stuck, repeated, quiet", usual(site{candidate: 0.3, stuck: 1, repeats: true}), 2, 3, rollsBack, 90},
		{"stuck, full disk", usual(site{stuck: 1, lastFails: true}), 2, 3, rollsBack, 99},
		{"a host stays half broken", usual(site{broken: 0.45}), 2, 3, arrives, 98},
		{"fix, full disk", usual(site{stable: 1, lastFails: true}), 2, 1, pauses, 99},

		// A comparison with the past must not harm these sites.
		{"4% fail, as before", site{stable: 0.04, candidate: 0.04}, 2, 0, arrives, 82},
		{"12% fail, as before", site{stable: 0.12, candidate: 0.12}, 2, 0, arrives, 90},
		{"58% fail, as before", site{stable: 0.58, candidate: 0.58}, 2, 1, arrives, 98},
		{"a scanner stays, repeated", usual(site{scanned: 0.3, repeats: true}), 2, 3, arrives, 98},
		{"away for 5 s, any rate", usual(site{away: 5}), 1, 0, arrives, 98},
		{"all fail, others work", usual(site{candidate: 1}), 2, 10, servesAtMost(3), 99},
		{"all fail on the last host", usual(site{lastWorse: true}), 2, 10, servesAtMost(3), 99},
		{"all fail, also a sole host", usual(site{candidate: 1}), 1, 3, servesAtMost(15), 99},
		{"12% fail, also a sole host", usual(site{candidate: 0.12}), 1, 10, rollsBack, 95},
	}
	return main, variants
}

// TestErrorRule checks one cell of each row. The build tag long adds the others.
func TestErrorRule(t *testing.T) {
	t.Parallel()
	main, variants := errorRows()
	for _, row := range slices.Concat(main, variants) {
		t.Run(row.name, func(t *testing.T) { row.run(t, []float64{max(3, row.minRate)}, 2) })
	}
}

// run checks a row for some rates of requests and numbers of hosts.
func (row errorRow) run(t *testing.T, rates []float64, hosts ...int) {
	var figures []string
	for _, row.hosts = range hosts {
		for _, row.rate = range rates {
			if row.hosts < row.minHosts || row.rate < row.minRate {
				continue
			}
			cell := fmt.Sprintf("%dx%v", row.hosts, row.rate)
			t.Run(cell, func(t *testing.T) { figures = append(figures, fmt.Sprint(cell, ": ", row.check(t))) })
		}
	}
	t.Logf("%s, by hosts and rate: %s", row.name, strings.Join(figures, ", "))
}

// check returns for how many seeds the row holds.
func (row errorRow) check(t *testing.T) (held uint64) {
	var miss string
	for seed := range *simulatedSeeds {
		if e := row.deploy(seed); row.holds(row.site, e) {
			held++
		} else {
			miss = fmt.Sprintf("seed %d: promoted %v after %d s in wave %d: %s%s %q",
				seed, e.promoted, e.seconds, e.Wave, e.Cause, e.Halt, e.Warnings)
		}
	}
	if 100*held < row.percent**simulatedSeeds {
		t.Errorf("%dx%v: holds for %d deploys, want %d%%; %s", row.hosts, row.rate, held, row.percent, miss)
	}
	return held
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
