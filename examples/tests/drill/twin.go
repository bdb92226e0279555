package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/oracle"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

const (
	// calmTime without a failed request precedes the first fault.
	calmTime = 2 * time.Second
	// recoveryTime without a failed request ends a drill. It covers a restart of twemproxy.
	recoveryTime = 7 * time.Second
)

// twin is a drill that sends the same requests through gossip and through fixed addresses, while both
// suffer the same faults. The package static compares the results.
type twin struct {
	*drill
	machines []*machine // without edge
	front    *machine   // edge, with the clients and the proxies
	routes   []*route
	primary  *machine                 // has the primary of Redis
	episodes []static.Episode         // the faults, with their times
	restarts map[string]time.Duration // of the fault that is beginning; see static.Episode
	tables   int                      // of nftables, so far
	operator sync.WaitGroup           // commands that run in the background
	crowded  atomic.Bool              // a crowd of users replaces the steady requests

	nameServer string // the address that clients ask, on their own host
	// syncEdits changes the file that gossip-lbsync init has written; nil if it stays as it is.
	syncEdits *strings.Replacer

	mu     sync.Mutex       // guards the fields below, and the pairs of the routes
	work   time.Duration    // how long a server works on each new HTTP request
	stalls []static.Episode // times in which the machine did not run the drill
}

// runTwin builds the same services with gossip and with fixed addresses (the "twin"). It sends
// steady requests through both set-ups, injects the faults of the case, and exits with the verdict.
func runTwin(stage *harness.Stage, o options, s spec) {
	d := &drill{stage: stage, oracle: oracle.New("prod"), began: time.Now(), random: newRandom(s), seed: s.seed}
	d.earlierBin = o.earlier
	d.fleet = fleet{seeds: byAddress, storage: persistent}
	invited(&d.fleet)
	c, err := parseTwinCase(s.procedure)
	d.must(err)
	d.network, err = newNetwork(stage)
	d.must(err)
	t := &twin{drill: d, nameServer: dnsAddr}
	t.build(c)

	var requests sync.WaitGroup
	stopUsers := every(time.Second/static.Rate, func() {
		if t.crowded.Load() {
			return
		}
		for _, r := range t.routes {
			requests.Go(func() { t.sendPair(r) })
		}
	})
	if !t.awaitCalm(calmTime, commandLimit) {
		d.failStuck(d.edge, "fails requests without a fault:\n%s", t.timelines())
	}

	stopWatching := t.watchMachine()
	calmSince := t.now() - calmTime
	t.inject(c.faults)
	t.operator.Wait()
	// Wait for the recovery, unless the case checks a requirement of its own instead of a
	// comparison.
	if !c.hasRequirement() {
		t.awaitCalm(recoveryTime, static.Rejoin+2*recoveryTime) // the verdict counts what still fails
	}

	stopUsers()
	requests.Wait()
	stopWatching()
	// Times in which the test machine itself has stalled count as further faults.
	t.update(func() { t.episodes = append(t.episodes, t.stalls...) })
	// Find the acknowledged writes that were lost.
	for _, r := range t.routes {
		t.readBack(r)
	}
	t.conclude(c, calmSince)
}

// now returns the time since the start of the drill.
func (t *twin) now() time.Duration { return time.Since(t.began) }

func (t *twin) update(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// inject begins and ends the faults. The first one hits the host with the database and the primary.
// For a second one, the seed chooses the host and the delay.
func (t *twin) inject(faults []fault) {
	type action struct {
		at time.Duration
		do func()
	}

	// Schedule the beginning and the end of each fault. A second one begins during the first.
	var actions []action
	t.episodes = make([]static.Episode, len(faults))
	for i, f := range faults {
		chosen := t.machines[0]
		var at time.Duration
		if i > 0 {
			chosen = pick(t.random, t.machines[:2]...)
			at = time.Duration(t.random.Int64N(int64(faults[0].duration() * 2 / 3)))
		}
		episode := &t.episodes[i]
		targets := f.on(t, chosen)
		episode.Effect = f.effect
		for _, target := range targets {
			episode.Hosts = append(episode.Hosts, target.id)
		}

		var undo func()
		begin := func() {
			t.step(nil, "# %s begins on %s", f.name, episode.Hosts)
			if f.leadIn != nil {
				f.leadIn(t, chosen)
			}
			episode.Began = t.now()
			t.restarts = map[string]time.Duration{}
			undo = f.begin(t, targets)
			episode.Restarts = t.restarts
			episode.Applied = t.now()
		}
		end := func() {
			episode.Ending = t.now()
			undo()
			episode.Ended = t.now()
			t.step(nil, "# %s has ended", f.name)
		}
		actions = append(actions, action{at, begin}, action{at + f.duration(), end})
	}

	slices.SortStableFunc(actions, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	start := time.Now()
	for _, a := range actions {
		time.Sleep(time.Until(start.Add(a.at)))
		a.do()
	}
}

// watchMachine notes when this process does not run.
func (t *twin) watchMachine() (stop func()) {
	const interval = 100 * time.Millisecond
	last := t.now()
	return every(interval, func() {
		now := t.now()
		t.recordStall(now - last - interval)
		last = now
	})
}

// recordStall records a stall if the drill is behind by the shortest timeout, that of twemproxy.
func (t *twin) recordStall(by time.Duration) {
	if by < 400*time.Millisecond {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if n := len(t.stalls); n > 0 && t.stalls[n-1].Ended >= now-by {
		t.stalls[n-1].Ended = now // the last stall continues
		return
	}
	t.step(nil, "# the machine has stalled for %.1f s", by.Seconds())
	t.stalls = append(t.stalls, static.Episode{Effect: static.Stall, Began: now - by, Ended: now})
}

// awaitCalm waits until all new requests have succeeded for a time, and reports whether they have.
func (t *twin) awaitCalm(calm, limit time.Duration) bool {
	due := t.now() + limit
	time.Sleep(calm)
	for t.now() < due {
		if !t.failedWithin(calm) {
			return true
		}
		time.Sleep(time.Second / 2)
	}
	return false
}

// failedWithin reports whether a request of the last period has failed on either side, or has been
// open for a second longer than its work takes.
func (t *twin) failedWithin(period time.Duration) bool {
	for _, r := range t.routes {
		for _, pair := range t.pairsSince(r, t.now()-period-r.work) {
			for _, q := range pair {
				if q.Err != nil {
					return true
				}
				if q.End == 0 && t.now()-q.Start > r.work+time.Second {
					return true
				}
			}
		}
	}
	return false
}

// pairsSince returns the requests that have started since a time. Open ones have no end.
func (t *twin) pairsSince(r *route, since time.Duration) []static.Pair {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.pairs), func(p static.Pair) bool { return p[static.Gossip].Start < since })
}

func (t *twin) timelines() (text string) {
	for _, r := range t.routes {
		text += static.Timeline(r.row, t.pairsSince(r, 0))
	}
	return text
}

// conclude ends the drill with its verdict, and its line for the table in fixed-addresses.md.
func (t *twin) conclude(c twinCase, since time.Duration) {
	var worse, excepted []string
	cells := slices.Repeat([]string{"–"}, len(static.Rows))
	for _, r := range t.routes {
		pairs := t.pairsSince(r, since)
		result := static.Compare(r.row, pairs, t.episodes)
		if c.hasRequirement() { // the case has checked its own requirement, so the twin is only measured
			result.Worse = ""
			result.Exceptions = nil
		}
		failed := result.Totals[static.Gossip].Failed
		if c.isLossless() && r.isRedundant() && failed > 0 && len(t.stalls) == 0 {
			result.Worse = fmt.Sprintf("fails %d requests in routine work", failed)
		}

		cells[slices.Index(static.Rows, r.row)] = result.String()
		if result.Worse != "" {
			worse = append(worse, fmt.Sprintf("%s %s", r.row, result.Worse))
		}
		for _, name := range result.Exceptions {
			excepted = append(excepted, fmt.Sprintf("%s (%s)", name, r.row))
		}
	}

	t.step(nil, "# failed requests and lost writes:\n%s", t.timelines())
	line := fmt.Sprintf("\n| `%s` | %s |", c, strings.Join(cells, " | "))
	switch {
	case len(worse) > 0:
		t.exit(1, "worse than the twin: "+strings.Join(worse, "; ")+line)
	case len(excepted) > 0:
		t.exit(0, "exceptions: "+strings.Join(excepted, ", ")+line)
	case c.hasRequirement():
		t.exit(0, "meets its requirement"+line)
	}
	t.exit(0, "no worse than the twin"+line)
}
