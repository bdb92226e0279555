package decide

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// TestPromise runs drivers and members with their own copies of the records, under random delays,
// kills, partitions, failures and orders. A candidate runs only where it was admitted. No more members
// are changing than the limit, apart from those that were lost in the middle of their step. When the
// faults end, all members have one value and no drain, or the rollout is paused.
func TestPromise(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	ends := map[api.RolloutState]int{}
	for seed := range uint64(400) {
		state, err := newWorld(seed).run()
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		ends[state]++
	}
	for _, state := range []api.RolloutState{api.RolloutPromoted, api.RolloutRolledBack, api.RolloutSuperseded, api.RolloutPaused} {
		if ends[state] < 5 {
			t.Errorf("too few seeds end as %s: %v", state, ends)
		}
	}
}

// record is one entry: an Order, a Progress, a Report, or the version of the key.
type record struct {
	version uint64
	value   any
}

type node struct {
	name    string
	store   map[string]record
	driver  Driver
	report  Report
	failed  time.Time
	down    bool
	apart   bool      // in the smaller part of a partition
	since   time.Time // of that
	lost    bool      // it was down or apart since its last admission began
	allowed bool      // a driver has admitted it
}

type world struct {
	*rand.Rand
	plan    *Plan
	nodes   []*node
	now     time.Time
	version uint64
	faults  bool
	failure int // one in so many steps of a member fails
}

func newWorld(seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), now: start, version: 100, faults: true}
	w.failure = []int{15, 200, 1 << 30}[w.IntN(3)]
	var selected []Selected
	for i := range 3 + w.IntN(6) {
		n := &node{name: string(rune('a' + i)), store: map[string]record{"key": {10, nil}}, report: Report{ID: "id", Phase: api.PhaseWaiting}}
		w.nodes, selected = append(w.nodes, n), append(selected, Selected{Name: n.name, Serves: 1})
	}
	options, _ := api.RolloutOptions{
		Service: "web", MaxUnavailable: fmt.Sprint(1 + w.IntN(3)), Watch: new(api.Duration(3 * time.Second)),
		Timeout: api.Duration(20 * time.Second), OnFailure: []string{api.OnFailureRollback, api.OnFailurePause}[w.IntN(4)/3],
	}.Complete()
	w.plan, _ = Arrange(options, selected)
	w.plan.ID, w.plan.Starter, w.plan.Base, w.plan.Version = "id", w.pick().name, 10, 20
	switch seed % 5 {
	case 0:
		w.plan.Options.Deploy, w.plan.Undoes = true, "earlier"
	case 1:
		w.plan.Options.Deploy, w.plan.Options.Repair = true, true
	}
	return w
}

func (w *world) pick() *node { return w.nodes[w.IntN(len(w.nodes))] }

func (w *world) write(n *node, key string, value any) {
	w.version++
	n.store[key] = record{w.version, value}
}

func (w *world) rollout(n *node) Rollout {
	r := Rollout{Plan: w.plan, Progress: map[string]Progress{}, Reports: map[string]Report{}, Stable: n.store["key"].version}
	for key, e := range n.store {
		switch value := e.value.(type) {
		case Order:
			r.Order, r.Order.Seq = value, e.version
		case Progress:
			r.Progress[key[1:]] = value
		case Report:
			r.Reports[key[1:]] = value
		}
	}
	return r
}

func (n *node) reaches(other *node) bool { return !n.down && !other.down && n.apart == other.apart }

// isolated is what the view shows: a partition takes ten seconds to appear.
func (w *world) isolated(n *node) bool { return n.apart && w.now.Sub(n.since) > 10*time.Second }

func (w *world) members(n *node) (list []Member) {
	for i, other := range w.nodes {
		up := n.reaches(other) || w.now.Sub(other.since) < 3*time.Second
		list = append(list, Member{Name: other.name, Wave: w.plan.Members[i].Wave, Up: up, Serves: []string{"web"}})
	}
	return list
}

// confirms is the direct question to the other agents.
func (w *world) confirms(n *node, names []string) bool {
	return !n.apart && !slices.ContainsFunc(w.nodes, func(other *node) bool {
		if !n.reaches(other) {
			return slices.Contains(names, other.name)
		}
		return other.store["order"].version > n.store["order"].version
	})
}

func (w *world) drive(n *node, r Rollout) {
	c := Cluster{Now: w.now, Members: w.members(n), Servers: map[string]int{"web": len(w.nodes)}}
	if w.isolated(n) {
		c.Distrust = "isolated"
	}
	switch d := n.driver.Decide(r, c); {
	case len(d.Confirm) > 0 && !w.confirms(n, d.Confirm):
	case d.Promote:
		n.store["key"] = record{w.plan.Version, nil}
	case !reflect.DeepEqual(d.Progress, r.Progress[n.name]):
		w.write(n, "p"+n.name, d.Progress)
		for _, other := range w.nodes {
			other.allowed = other.allowed || slices.Contains(d.Progress.Admit, other.name)
		}
	}
}

func (w *world) work(n *node, r Rollout) {
	h := Host{Name: n.name, Now: w.now, Up: func(name string) bool { return n.reaches(w.nodes[name[0]-'a']) }}
	h.Failed, h.Servers = n.failed, func() map[string][]string { return map[string][]string{"web": {"other"}} }
	if w.isolated(n) {
		h.Isolated = n.since
	}
	if h.Done = n.report.Changing() && w.IntN(2) == 0; w.faults && n.report.Busy() && w.IntN(w.failure) == 0 {
		h.Done, h.Error, h.Broken = true, "500", w.IntN(2) == 0
	}
	if next, _ := Next(n.report, r, h); next != n.report {
		if n.report.Changing() && !next.Changing() {
			n.lost = n.apart
		}
		if n.report.Phase != api.PhaseFailed {
			n.failed = w.now
		}
		n.report = next
		w.write(n, "r"+n.name, next)
	}
}

func (w *world) fault() {
	n := w.pick()
	absent := 0
	for _, other := range w.nodes {
		absent += count(other.down || other.apart)
	}
	switch kind, r := w.IntN(60), w.rollout(n); {
	case n.down || n.apart:
		if kind < 12 {
			n.down, n.apart = false, false
		}
	case kind < 6 && 2*(absent+1) < len(w.nodes):
		n.down, n.apart, n.since, n.lost = kind < 3, kind >= 3, w.now, true
		if n.down {
			n.driver = Driver{}
		}
	case kind == 6 && w.IntN(8) == 0:
		w.write(n, "key", nil)
	case kind == 7, kind == 8 && w.IntN(3) == 0, kind > 52:
		action := map[int]string{7: api.RolloutPause, 8: api.RolloutAbort}[kind]
		if action == "" {
			action = api.RolloutResume
		}
		if r.Allows(action) == nil {
			order := r.NextOrder(action, n.name, w.members(n))
			if !n.reaches(w.nodes[r.Driver()[0]-'a']) {
				order.Driver = n.name
			}
			w.write(n, "order", order)
		}
	}
}

func (w *world) step() error {
	w.now = w.now.Add(time.Second)
	if w.faults {
		w.fault()
	}
	drained := 0
	for _, n := range w.nodes {
		for from := range 2 * len(w.nodes) {
			if other := w.nodes[from/2]; n.reaches(other) {
				for _, key := range slices.Sorted(maps.Keys(other.store)) {
					if other.store[key].version > n.store[key].version && w.IntN(3) == 0 {
						n.store[key] = other.store[key]
					}
				}
			}
		}
		if r := w.rollout(n); !n.down {
			if w.work(n, r); r.Driver() == n.name && r.Current().Ended.IsZero() {
				w.drive(n, w.rollout(n))
			}
		}
		if n.report.HasCandidate() && !n.allowed {
			return fmt.Errorf("%s has the candidate without an admission", n.name)
		}
	}
	for _, n := range w.nodes {
		drained += count(n.report.Changing() && !n.lost)
	}
	if drained > w.plan.Limit {
		return fmt.Errorf("%d members are changing, and the limit is %d: %+v", drained, w.plan.Limit, w.rollout(w.nodes[0]))
	}
	return nil
}

func (w *world) run() (api.RolloutState, error) {
	for range 20 + w.IntN(80) {
		if err := w.step(); err != nil {
			return "", err
		}
	}
	w.faults = false
	for _, n := range w.nodes {
		n.down, n.apart = false, false
	}
	for i := 0; ; i++ {
		if err := w.step(); err != nil {
			return "", err
		}
		if state, err := w.settled(); err == nil || i == 300 {
			return state, err
		}
	}
}

func (w *world) settled() (api.RolloutState, error) {
	r := w.rollout(w.nodes[0])
	state := r.Status(w.members(w.nodes[0]), "").State
	for _, n := range w.nodes {
		switch {
		case !reflect.DeepEqual(n.store, w.nodes[0].store), !state.Ended() && state != api.RolloutPaused:
			return state, fmt.Errorf("the rollout has not ended: %+v", r)
		case n.report.Drain, n.report.HasCandidate() && state != api.RolloutPaused:
			return state, fmt.Errorf("%s, and %s is left with %+v", state, n.name, n.report)
		}
	}
	return state, nil
}
