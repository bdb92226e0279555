//go:build long

package sim

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// testCluster is a cluster under test. Agents are numbered from 0.
type testCluster interface {
	// Start starts an agent. It joins through the seeds in turn, until one answers.
	Start(id int, seeds []int)
	Kill(id int)
	Leave(id int)
	Freeze(id int, d time.Duration)
	Partition(group func(id int) int)
	Loss(share float64)
	LossAt(id int, share float64)
	Duplicate(share float64)
	Event(id int, name string) error

	Run(d time.Duration)
	Now() time.Duration

	// Running reports whether an agent is running and not leaving. Frozen agents are running.
	Running(id int) bool
	// Name returns an agent's name.
	Name(id int) string
	// See returns the state of an agent.
	State(id int) agentState
	// Observe sets the log that receives the events. It is called once, before the other methods.
	Observe(log *scenarioLog)
}

// agentState is the state of an agent at one time.
type agentState struct {
	Life    int // number of starts of the agent
	Rev     uint64
	Members []*view.Member // sorted by name
	// Lamport times of the member and event clocks.
	MemberTime, EventTime uint64
}

// failureError means that a scenario failed. It has the line.
type failureError struct {
	Line int
	Text string
	At   time.Duration
	Err  error
}

func (f *failureError) Error() string {
	return fmt.Sprintf("line %d, after %v: %s: %v", f.Line, f.At, f.Text, f.Err)
}

// Unwrap returns the cause.
func (f *failureError) Unwrap() error { return f.Err }

// run is a running scenario.
type run struct {
	c      testCluster
	log    *scenarioLog
	agents int
	before []agentState // by agent
	hashes []uint64
}

// Run runs the scenario with a cluster that has room for Agents. It returns nil or a *failureError.
func (s *scenario) Run(c testCluster) error {
	r := &run{c: c, log: newLog(c), agents: s.Agents, before: make([]agentState, s.Agents), hashes: make([]uint64, s.Agents)}
	c.Observe(r.log)
	for _, st := range s.steps {
		err := st.do(r)
		if err == nil {
			err = r.invariants()
		}
		if err != nil {
			return &failureError{Line: st.line, Text: st.text, At: c.Now(), Err: err}
		}
	}
	return nil
}

func (r *run) startAll(count int, stagger time.Duration) {
	for id := range count {
		var seeds []int
		for seed := max(id-3, 0); seed < id; seed++ {
			seeds = append(seeds, seed)
		}
		r.log.started(id)
		r.c.Start(id, seeds)
		r.c.Run(stagger)
	}
}

func (r *run) restart(id int) {
	var seeds []int
	for i := 1; i < r.agents && len(seeds) < 5; i++ {
		if seed := (id + i) % r.agents; r.c.Running(seed) {
			seeds = append(seeds, seed)
		}
	}
	r.log.started(id)
	r.c.Start(id, seeds)
}

func (r *run) event(id int, name string) error { return r.c.Event(id, name) }

// until runs the cluster until check returns nil, and returns its last result.
func (r *run) until(limit time.Duration, check func() error) error {
	const interval = 100 * time.Millisecond
	end := r.c.Now() + limit
	for {
		err := check()
		if err == nil || r.c.Now() >= end {
			return err
		}
		r.c.Run(min(interval, end-r.c.Now()))
	}
}

// converged checks that all running agents see each other as alive, and no other member.
func (r *run) converged() error {
	names := make(map[string]bool, r.agents)
	for id := range r.agents {
		names[r.c.Name(id)] = r.c.Running(id)
	}
	for at := range r.agents {
		if !r.c.Running(at) {
			continue
		}
		alive := 0
		for _, m := range r.c.State(at).Members {
			switch running := names[m.Name]; {
			case running && m.Status == view.StatusAlive:
				alive++
			case running || m.Status == view.StatusAlive || m.Status == view.StatusLeaving:
				return fmt.Errorf("agent %d sees %s as %s, and running is %v", at+1, m.Name, m.Status, running)
			}
		}
		for id := range r.agents {
			if r.c.Running(id) {
				alive--
			}
		}
		if alive != 0 {
			return fmt.Errorf("agent %d does not know %d agents that are running", at+1, -alive)
		}
	}
	return nil
}

func (r *run) allSee(id int, status view.Status) error {
	for at := range r.agents {
		if at == id || !r.c.Running(at) {
			continue
		}
		snap := view.Snapshot{Members: r.c.State(at).Members}
		seen := view.StatusNone
		if m, ok := snap.Member(r.c.Name(id)); ok {
			seen = m.Status
		}
		if seen != status {
			return fmt.Errorf("agent %d sees it as %s", at+1, seen)
		}
	}
	return nil
}

func (r *run) allHad(name string) error {
	for at := range r.agents {
		if r.c.Running(at) && !r.log.Had(at, name) {
			return fmt.Errorf("agent %d has not had the event", at+1)
		}
	}
	return nil
}
