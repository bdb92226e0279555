package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/static"
)

const (
	// With this many users and this cost of a request, four servers answer after 15 s. That is
	// longer than the timeout of a check, and half of the time that users wait.
	crowdSize = 40
	slowCost  = 1500 * time.Millisecond
)

// loadFaults weigh the rule for checks that time out. A change that helps in one of them tends to
// harm in another, so run them together.
var loadFaults = withFourServers([]fault{
	// It outlasts the five minutes for which a pass keeps an instance that times out.
	{name: "overload-steady-long", effect: static.Slow, on: allServers, begin: crowd, lasts: 8 * time.Minute},
	{name: "overload-steady", effect: static.Slow, on: allServers, begin: crowd, lasts: 135 * time.Second},
	{name: "overload-150", effect: static.Slow, on: allServers, begin: overload, lasts: 100 * time.Second},
	{name: "slow-1-of-4", effect: static.Slow, on: oneHost, begin: slowDown, lasts: 70 * time.Second},
	{name: "hang-1-of-4", effect: static.Down, on: oneHost, begin: cause(serversHung), lasts: 70 * time.Second},
	{name: "hang-3-of-4", effect: static.Down, on: threeServers, begin: cause(serversHung), lasts: 70 * time.Second},
	{name: "rehang-3-of-4", effect: static.Slow, on: threeServers, begin: pauseThenHang(3), lasts: 100 * time.Second},
	{name: "pause-all-hang-2", effect: static.Slow, on: allServers, begin: pauseThenHang(2), lasts: 100 * time.Second},
	{name: "errors-1-of-4", on: oneHost, begin: answerErrors, lasts: 40 * time.Second},
})

func withFourServers(faults []fault) []fault {
	for i := range faults {
		faults[i].rows = webRows
		faults[i].prepare = func(t *twin) { t.machines = append(t.machines, t.addMachine("web-4")) }
	}
	return faults
}

func threeServers(t *twin, _ *machine) []*machine { return t.machines[:3] }

// setLoad makes each request so slow that the clients use this share of the capacity of a service.
func (t *twin) setLoad(percent int) {
	for _, m := range t.machines {
		m.setWorkers(func(w *worker) {
			if w.route.row != appDatabase {
				w.cost = time.Second * time.Duration(len(t.serving(w.route))*percent) / (100 * static.Rate)
			}
		})
	}
}

// burst fills the queues beyond the timeout of a check, and keeps them so.
func burst(t *twin, on []*machine) func() {
	t.setLoad(100)
	for _, m := range on {
		m.setWorkers(func(w *worker) { w.idleAt = time.Now().Add(13 * time.Second) })
	}
	return func() { t.setLoad(0) }
}

// overload lets the queues grow to 20 s, and then shrink.
func overload(t *twin, _ []*machine) func() {
	t.setLoad(150)
	time.AfterFunc(40*time.Second, func() { t.setLoad(50) })
	return func() { t.setLoad(0) }
}

// slowDown gives servers about half of the capacity that their share of the requests needs.
func slowDown(t *twin, on []*machine) func() {
	for _, m := range on {
		m.setWorkers(func(w *worker) { w.cost = slowCost })
	}
	return func() { t.setLoad(0) }
}

// pauseThenHang lets servers recover from a timeout. 30 s after the beginning, n of them hang. Their
// checks look like those of an overload, but they must lose their traffic.
func pauseThenHang(n int) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		resume := cause(serversPaused)(t, on)
		t.pause(hangBound)
		resume()
		t.pause(30*time.Second - hangBound)

		end := cause(serversHung)(t, on[:n])
		var working []string
		for _, m := range t.machines[n:] {
			working = append(working, m.id)
		}
		t.expectOnly(hangBound, working...)
		return end
	}
}

// answerErrors makes a server fail each request at once, while its check passes.
func answerErrors(_ *twin, on []*machine) func() {
	on[0].setWorkers(func(w *worker) { w.broken = true })
	return func() { on[0].setWorkers(func(w *worker) { w.broken = false }) }
}

// crowd replaces the steady requests by a fixed number of users, and makes the servers slow. Each
// user waits for an answer before the next request, so the queues are long, but do not grow.
func crowd(t *twin, on []*machine) func() {
	t.crowded.Store(true)
	speedUp := slowDown(t, on)

	ctx, cancel := context.WithCancel(context.Background())
	var crowds sync.WaitGroup
	for _, r := range t.routes {
		for _, side := range static.Sides {
			crowds.Go(func() { t.runUsers(ctx, r, side) })
		}
	}
	return func() {
		cancel()
		speedUp()
		crowds.Wait()
		t.crowded.Store(false)
	}
}

// runUsers sends the requests of a crowd to one side of a route, until ctx ends.
func (t *twin) runUsers(ctx context.Context, r *route, side static.Side) {
	const thinkTime = 100 * time.Millisecond

	var sent atomic.Int64
	var users sync.WaitGroup
	for range crowdSize {
		users.Go(func() {
			for ctx.Err() == nil {
				t.sendAlone(r, side, int(sent.Add(1)))
				time.Sleep(thinkTime)
			}
		})
		time.Sleep(thinkTime)
	}
	users.Wait()
	t.step(nil, "# %s, %s: the users have sent %d requests", r.row, side, sent.Load())
}

// sendAlone sends a request to one side. The other half of its pair neither fails nor waits.
func (t *twin) sendAlone(r *route, side static.Side, n int) {
	start := t.now()
	q := t.send(r, side, n, 0)
	q.Start = start
	q.End = t.now()

	pair := static.Pair{{Start: start, End: start}, {Start: start, End: start}}
	pair[side] = q
	t.update(func() { r.pairs = append(r.pairs, pair) })
}
