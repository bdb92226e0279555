//go:build long

package sim

import (
	"errors"
	"fmt"
	"hash/fnv"
	"sync"

	"github.com/gossip/gossip/agent/internal/view"
)

// scenarioLog receives the events of a cluster. Safe for concurrent use.
type scenarioLog struct {
	c         testCluster
	mu        sync.Mutex
	delivered map[receivedEvent]int
	lives     map[int]int    // number of starts of each agent
	left      map[[2]int]int // by observer and subject: number of the run that ended with a leave
	errs      []error
	falseDead []string
}

type receivedEvent struct {
	at, life int
	name     string
}

func newLog(c testCluster) *scenarioLog {
	return &scenarioLog{c: c, delivered: map[receivedEvent]int{}, lives: map[int]int{}, left: map[[2]int]int{}}
}

func (l *scenarioLog) started(id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lives[id]++
}

// Delivered records that an agent received a user event.
func (l *scenarioLog) Delivered(at int, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := receivedEvent{at, l.lives[at], name}
	l.delivered[d]++
	if l.delivered[d] > 1 {
		l.errs = append(l.errs, fmt.Errorf("agent %d got the user event %s %d times", at+1, name, l.delivered[d]))
	}
}

// Changed records that an agent gave a member another status. StatusNone means that it was removed.
// up is whether that member is running, even if it is about to leave.
func (l *scenarioLog) Changed(at, subject int, status view.Status, up bool) {
	running := l.c.Running(subject)
	l.mu.Lock()
	defer l.mu.Unlock()
	pair := [2]int{at, subject}
	switch status {
	case view.StatusLeft:
		l.left[pair] = l.lives[subject]
	case view.StatusAlive:
		if life, ok := l.left[pair]; ok && life == l.lives[subject] && !up {
			l.errs = append(l.errs, fmt.Errorf("agent %d sees agent %d alive again, which has left", at+1, subject+1))
		}
		delete(l.left, pair)
	case view.StatusFailed:
		if running {
			l.falseDead = append(l.falseDead, fmt.Sprintf("agent %d took agent %d for failed", at+1, subject+1))
		}
	}
}

// Had reports whether an agent has received a user event since its last start.
func (l *scenarioLog) Had(at int, name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delivered[receivedEvent{at, l.lives[at], name}] > 0
}

func (l *scenarioLog) steady() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.falseDead = nil
}

func (l *scenarioLog) wrong() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.falseDead); n > 0 {
		return fmt.Errorf("%d times a running agent was taken for failed; the first: %s", n, l.falseDead[0])
	}
	return nil
}

func (l *scenarioLog) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.errs...)
}

// invariants compares the state of the agents with that after the previous line.
func (r *run) invariants() error {
	errs := []error{r.log.err()}
	for id := range r.agents {
		old := r.before[id]
		if h := hash(old.Members); len(old.Members) > 0 && h != r.hashes[id] {
			errs = append(errs, fmt.Errorf("a snapshot of agent %d changed after it was published", id+1))
		}
		if !r.c.Running(id) {
			continue
		}
		now := r.c.State(id)
		if now.Life == old.Life {
			for _, n := range []struct {
				what     string
				was, now uint64
			}{
				{"revision", old.Rev, now.Rev}, {"member time", old.MemberTime, now.MemberTime}, {"event time", old.EventTime, now.EventTime},
			} {
				if n.now < n.was {
					errs = append(errs, fmt.Errorf("the %s of agent %d fell from %d to %d", n.what, id+1, n.was, n.now))
				}
			}
		}
		r.before[id], r.hashes[id] = now, hash(now.Members)
	}
	return errors.Join(errs...)
}

func hash(members []*view.Member) uint64 {
	h := fnv.New64a()
	for _, m := range members {
		_, _ = fmt.Fprintf(h, "%v", *m) // writing to a hash never fails
	}
	return h.Sum64()
}
