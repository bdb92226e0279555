// Package proctree stops a command with the processes that it has started, and measures whether they
// have ended. Signals cannot tell: a user cannot signal the processes of root, and sudo passes on only
// SIGTERM, and only to its own child. It also identifies other processes, and waits for their end.
package proctree

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// Grace is the time between SIGTERM and SIGKILL.
const Grace = 2 * time.Second

// Time between two looks at processes. It doubles.
const (
	firstPoll = 2 * time.Millisecond
	lastPoll  = 500 * time.Millisecond
)

// Process identifies a process, also after its ID has been reused.
type Process struct {
	PID     int    `json:"pid"`
	Started uint64 `json:"started"` // in clock ticks since the boot
}

// status is a line of the table of processes.
type status struct {
	Process
	parent, group int
	zombie        bool
}

// Tree is a command that leads a process group. Once it is stopped, the groups of its descendants
// belong to it, too. Safe for concurrent use.
type Tree struct {
	leader  Process
	watcher func(*Tree) // may be nil

	mu      sync.Mutex
	stopped bool
	groups  map[int]bool
	members []Process // when they were last seen
}

type watcherKey struct{}

// WithWatcher returns a context whose commands are passed to watcher when they have started, and
// whenever their Record has changed.
func WithWatcher(ctx context.Context, watcher func(*Tree)) context.Context {
	return context.WithValue(ctx, watcherKey{}, watcher)
}

// New returns the tree of a command that has just started. ctx may have a watcher.
func New(ctx context.Context, pid int) *Tree {
	t := &Tree{leader: Process{PID: pid}, groups: map[int]bool{pid: true}}
	t.watcher, _ = ctx.Value(watcherKey{}).(func(*Tree))
	if t.watcher != nil {
		s, _ := inspect(pid)
		t.leader.Started = s.Started
		t.watcher(t)
	}
	return t
}

// Stopped reports whether Stop was called.
func (t *Tree) Stopped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

// Stop sends SIGTERM to all processes, and SIGKILL to those that remain after the grace. It returns
// when they have ended, or after SIGKILL; see Survivors. Windows has no grace.
func (t *Tree) Stop(grace time.Duration) {
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	t.Survivors() // finds the descendants while they have their parents
	t.each(terminate)
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	if !t.Await(ctx) {
		t.each(kill)
	}
}

func (t *Tree) each(signal func(group int)) {
	t.mu.Lock()
	groups := slices.Collect(maps.Keys(t.groups))
	t.mu.Unlock()
	for _, group := range groups {
		signal(group)
	}
}

// Await reports whether the command has ended before ctx. If it was stopped, all its processes must
// end. Otherwise it may leave programs in the background.
func (t *Tree) Await(ctx context.Context) bool {
	for pause := firstPoll; t.runs(); pause = min(2*pause, lastPoll) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return !t.runs()
		}
	}
	return true
}

func (t *Tree) runs() bool {
	if t.Stopped() {
		return len(t.Survivors()) > 0
	}
	_, ok := t.leader.status()
	return ok
}

// status reports false if the process has ended.
func (p Process) status() (status, bool) {
	s, ok := inspect(p.PID)
	return s, ok && s.Process == p && !s.zombie
}

// Survivors returns the IDs of the processes that run. Where the system does not show them, the ID
// of their group stands for them.
func (t *Tree) Survivors() []int {
	t.mu.Lock()
	before := t.members
	pids := t.measure()
	changed := !slices.Equal(before, t.members)
	t.mu.Unlock()
	if changed && t.watcher != nil {
		t.watcher(t)
	}
	return pids
}

// measure updates the groups and the members from the table of processes, and returns the sorted
// IDs of the processes that run. The caller holds mu.
func (t *Tree) measure() (pids []int) {
	// Forget empty process groups, because the kernel may give their IDs to unrelated processes.
	for group := range t.groups {
		if !populated(group) {
			delete(t.groups, group)
		}
	}
	t.members = nil
	if len(t.groups) == 0 {
		return nil
	}

	visible := map[int]bool{}
	for _, s := range family(table(), t.groups, ownGroup()) {
		visible[s.group] = true
		if !s.zombie {
			t.members = append(t.members, s.Process)
			pids = append(pids, s.PID)
		}
	}

	// If the table shows no process of a group, the ID of the group stands for its processes.
	for group := range t.groups {
		if !visible[group] && populated(group) {
			pids = append(pids, group)
		}
	}
	slices.Sort(pids)
	return pids
}

// family returns the members of groups, to which it adds the groups of their descendants. It never
// adds own: a handler may have started this program.
func family(all []status, groups map[int]bool, own int) []status {
	groupOf := make(map[int]int, len(all))
	for _, s := range all {
		groupOf[s.PID] = s.group
	}

	for grown := true; grown; {
		grown = false
		for _, s := range all {
			mayAdd := s.group > 1 && s.group != own && !groups[s.group]
			if mayAdd && groups[groupOf[s.parent]] {
				groups[s.group] = true
				grown = true
			}
		}
	}
	return slices.DeleteFunc(all, func(s status) bool { return !groups[s.group] })
}

// Record lets a later run of this program find a tree. Only Linux supports that.
type Record struct {
	Boot    string    `json:"boot"`
	Leader  Process   `json:"leader"`
	Stopped bool      `json:"stopped,omitempty"`
	Members []Process `json:"members,omitempty"`
}

// Record returns the present record of a tree that has a watcher.
func (t *Tree) Record() Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Record{Boot: bootID(), Leader: t.leader, Stopped: t.stopped, Members: t.members}
}

// Find returns the tree of a record, or nil if it has ended. ctx may have a watcher.
func Find(ctx context.Context, r Record) *Tree {
	t := &Tree{leader: r.Leader, stopped: r.Stopped, groups: map[int]bool{}}
	t.watcher, _ = ctx.Value(watcherKey{}).(func(*Tree))
	for _, p := range append([]Process{r.Leader}, r.Members...) {
		if s, ok := p.status(); ok && s.group > 1 && s.group != ownGroup() {
			t.groups[s.group] = true
		}
	}
	if r.Boot != bootID() || len(t.groups) == 0 {
		return nil
	}
	return t
}
