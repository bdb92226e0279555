package promises

import (
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/x/invitation"
)

// rereadInterval is how often an agent is read without a new revision, including its metrics.
const rereadInterval = 15 * time.Second

// hangLimit is the real time in which virtual time must advance, on a busy machine with the race detector.
const hangLimit = 3 * time.Minute

// today is when a scenario begins. Virtual time starts in 2000, which agents treat as a wrong clock.
var today = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// world runs a scenario. One goroutine takes the steps, reads the agents and owns the model.
type world struct {
	t        *testing.T
	dir      string
	began    time.Time
	reached  *atomic.Int64 // the virtual time of the last observation
	net      *simnet.Network
	wan      wan
	ports    ports
	machines [maxHosts]*machine
	model    *model
	services []string // that the scenario has used
	warnings bool     // it has reported a warning

	watched     string      // the prefix of the entries that the scenario writes
	identities  [2]identity // by cluster
	named       bool        // both clusters have a name, and find their seeds in DNS
	names       names
	invitations map[identity]invitation.Invitation // the latest
	seeds       [2][]netip.AddrPort                // the addresses that are or were in retry_join, by cluster
	jumped      atomic.Int64                       // nanoseconds by which all wall clocks are ahead
	misset      [maxHosts]atomic.Int64             // and by which that of a host is, after a step clock

	releases [maxHosts]releaseReading // the latest

	inspect  func() // checks all agents
	revised  chan struct{}
	pending  map[string]bool // calls in the background, by subject
	finished chan func()     // their results
	found    []violation     // the first of each kind
}

// watchProgress ends the process if a value stays the same for hangLimit.
func watchProgress(value *atomic.Int64, message string) (stop func()) {
	done := make(chan struct{})
	go func() {
		for last := value.Load(); ; last = value.Load() {
			select {
			case <-done:
				return
			case <-time.After(hangLimit):
			}
			if value.Load() == last {
				debug.SetTraceback("all")
				panic(message)
			}
		}
	}()
	return func() { close(done) }
}

// run returns the violations in a scenario. After the last step, it repairs the network and waits
// until all bounds have passed.
func run(t *testing.T, sc scenario) (found []violation) {
	t.Helper()
	parent := os.TempDir()
	if runtime.GOOS == "linux" {
		parent = "/dev/shm" // on a disk, fsync takes most of the time
	}
	dir, err := os.MkdirTemp(parent, "promises")
	if err != nil {
		dir = t.TempDir()
	}
	defer os.RemoveAll(dir)
	var reached atomic.Int64
	defer watchProgress(&reached, fmt.Sprintf("%s hangs: a goroutine spins, or waits for a mutex\n%v", t.Name(), sc))()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		w := &world{
			t: t, dir: dir, began: time.Now(), model: newModel(), reached: &reached, invitations: map[identity]invitation.Invitation{},
			net:     simnet.New(simnet.Options{Delay: time.Millisecond, Jitter: time.Millisecond}),
			revised: make(chan struct{}, 1), pending: map[string]bool{}, finished: make(chan func()),
		}
		defer w.close()
		if sc.isFleet() {
			runFleet(w, sc)
		} else {
			runCluster(w, sc)
		}
		found = w.found
	})
	return found
}

func runCluster(w *world, sc scenario) {
	w.inspect = w.observeCluster
	if sc[0].has("events") {
		w.inspect = w.observeEvents
	}
	if sc.uses("put", "delete") {
		w.watched = keyPrefix
	}
	for _, s := range sc {
		w.take(s)
	}
	w.take(step{verb: "heal"})
	w.wait(max(spreadBound, time.Until(w.model.settled())) + time.Second)
	if sc[0].has("events") {
		w.wait(spreadBound)
		w.report(w.model.checkLastEvents()...)
	}
	if w.watched != "" {
		w.wait(handlerBound)
		w.checkConvergence()
	}
	if w.model.unavailable > 0 {
		w.finishRollouts()
	}
	if w.model.sites {
		w.finishSites()
	}
}

func (w *world) close() {
	for _, m := range w.machines {
		m.stopSerf()
		if m.process != nil {
			m.process.stop()
		}
	}
	time.Sleep(2 * time.Minute) // running probes end by themselves
}

func (w *world) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) log(what any) {
	if *showLogs {
		fmt.Fprintln(logWriter("=="), what)
	}
}

func (w *world) take(s step) {
	w.model.stepped(s)
	if act := actions[s.verb]; act != nil {
		w.finish()
		w.log(s)
		w.model.faulted = w.model.faulted || s.isFault()
		act(w, s)
		w.observe()
	} else if m := w.machines[s.hosts[0]]; m.process != nil {
		w.request(m, s)
	}
}

// request sends a request of a client, and does not wait for the response.
func (w *world) request(m *machine, s step) {
	subject := hostName(m.index) + " " + requests[s.verb](m.member, s).subject
	if w.pending[subject] {
		w.finish()
	}
	w.log(s)
	r := requests[s.verb](m.member, s)
	if r.service != "" && !slices.Contains(w.services, r.service) {
		w.services = append(w.services, r.service)
	}
	w.warnings = w.warnings || s.option("status") == "warning"
	if s.verb == "fill" {
		w.model.filled, w.model.filledAt, w.model.emptied = w.model.filled+s.number("kb"), time.Now(), time.Time{}
	}
	if r.valid != no {
		r.apply(false)
		w.model.advance()
	}
	w.background(subject, func() error { return r.send(w.t.Context(), m.process) }, func(err error) {
		switch {
		case err == nil && r.valid != no:
			r.apply(true)
		case err == nil && s.verb != "deregister":
			w.report(violation{"confirmed without effect", s.String()})
		case err != nil && r.valid == yes && !m.diskFull:
			w.report(violation{"refused without a reason", fmt.Sprint(s, ": ", err)})
		}
	})
}

// background runs a call that may take virtual time, so that the agents are observed meanwhile.
func (w *world) background(subject string, call func() error, then func(error)) {
	w.pending[subject] = true
	go func() {
		err := call()
		w.finished <- func() {
			delete(w.pending, subject)
			then(err)
		}
	}()
}

// finish waits for all calls in the background.
func (w *world) finish() {
	for len(w.pending) > 0 {
		w.next(time.Second)
	}
}

func (w *world) wait(d time.Duration) {
	for end := after(d); !passed(end); {
		w.next(min(time.Second, time.Until(end)))
	}
}

// next waits for a revision or a result, at most for d. Then it checks all agents.
func (w *world) next(d time.Duration) {
	select {
	case then := <-w.finished:
		then()
	case <-w.revised:
	case <-time.After(d):
	}
	w.observe()
}

func (w *world) observe() {
	synctest.Wait()
	w.reached.Store(time.Now().UnixNano())
	w.inspect()
}

func (w *world) observeCluster() {
	w.model.advance()
	var revised [maxHosts]bool
	for h, m := range w.machines {
		if m.process != nil {
			w.observeScripts(m, m.process)
			w.observeProbes(m)
			revised[h] = w.observeServices(m)
			w.observeEntries(m, revised[h])
			if w.model.invited {
				w.observeFounding(m)
			}
			if w.model.sites {
				w.observeSites(m, revised[h])
			}
		}
	}
	if w.model.unavailable > 0 {
		w.observeReleases(revised)
	}
}

// observeServices checks the members and services of an agent. It reports whether it has read them again.
func (w *world) observeServices(m *machine) bool {
	p := m.process
	views := p.takeViews()
	if len(views) == 0 && !passed(p.reread) && len(w.model.check(m.member, p.last)) == 0 {
		return false
	}
	for _, view := range views[:max(0, len(views)-1)] { // replaced within the same instant
		if view.Connected && view.Confidence.Distrust() == "" {
			w.report(w.model.check(m.member, reading{ready: true, answers: readView(view, w.services)})...)
		}
	}
	view, _ := p.watcher.Watch()
	w.model.notice(m.member, view)
	w.report(w.model.checkMembers(m.member, view)...)
	p.last = p.read(w.services, w.warnings)
	if p.last.trusted {
		m.wasReady = true
		m.hasEntries(m.diskFull)
	}
	if passed(p.reread) {
		p.last.active, p.reread = p.readMetrics(), after(rereadInterval)
	}
	w.report(w.model.check(m.member, p.last)...)
	return true
}

func (w *world) report(violations ...violation) {
	for _, v := range violations {
		if find(w.found, v.kind) < 0 {
			v.detail = fmt.Sprintf("after %v, %s", time.Since(w.began).Round(time.Millisecond), v.detail)
			w.log(v)
			w.found = append(w.found, v)
		}
	}
}

func find(violations []violation, kind string) int {
	return slices.IndexFunc(violations, func(v violation) bool { return v.kind == kind })
}
