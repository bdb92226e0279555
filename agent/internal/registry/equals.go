package registry

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// A crashed instance and a standby are both critical. If such an instance goes out of sight, a standby may
// have been promoted, and the instances that time out lose their traffic. But under overload, one instance
// often crashes and takes its host with it, and the slow rest must keep serving.
//
// The past tells the two apart: a primary and its standby pass together only during a switchover. An
// instance that passed beside one of this agent for the minute before it failed is an equal. That is not
// saved. After a restart of the agent, each critical instance may be a standby again.

// equalAfter is how long two instances must have passed together. It outlasts a switchover.
const equalAfter = time.Minute

// instanceKey identifies an instance in any site. The site of this agent is "".
type instanceKey struct{ site, member, id string }

// passedFor returns how long an instance had passed if it stops passing between two states, and otherwise
// 0. Both times are from the clock of its own host.
func passedFor(was, is service.Instance) time.Duration {
	if !healthy(was.Status) || healthy(is.Status) || was.Since.IsZero() {
		return 0
	}
	return is.Since.Sub(was.Since)
}

// renewed reports whether an instance is new, or passes again after more than timeouts. was is the zero
// value for a new one.
func renewed(was, is service.Instance) bool {
	recovers := healthy(is.Status) && !healthy(was.Status) && !was.TimedOut
	return was.ID == "" || recovers
}

// notePassed remembers the result of lastPassed for as long as an instance of this agent only times
// out. Call it before r.last gets the instance. The caller holds mu, as for all methods in this file.
func (r *Registry) notePassed(now time.Time, i service.Instance) {
	if i.TimedOut {
		r.passed[i.ID] = r.lastPassed(now, i.ID)
	} else if !healthy(i.Status) {
		delete(r.passed, i.ID)
	}
}

// lastPassed returns when an instance of this agent had last been passing for at least equalAfter, or the
// zero time.
func (r *Registry) lastPassed(now time.Time, id string) time.Time {
	if last := r.last[id]; healthy(last.Status) && now.Sub(last.Since) >= equalAfter {
		return now
	}
	return r.passed[id]
}

// spareEquals removes the sign from the changes of equals that do not serve. Then it updates which
// instances are equals. found has the changes that have led to the view of a site, by service name.
func (r *Registry) spareEquals(now time.Time, site string, snap *view.Snapshot, found map[string][]takeover) {
	own := map[string][]string{} // IDs by service name
	for id, name := range r.keepable {
		own[name] = append(own[name], id)
	}

	known := len(r.equals)
	for name, changes := range found {
		for n, change := range changes {
			key := instanceKey{site, change.member, change.id}
			if r.equals[key] && !change.available {
				changes[n].sign = noSign
			}

			// A short pass between two timeouts changes nothing.
			if change.renewed || change.passedFor >= equalAfter {
				delete(r.equals, key)
			}
			if r.passedBeside(now, change, own[name]) {
				r.equals[key] = true
			}
		}
	}

	if len(r.equals) > known {
		maps.DeleteFunc(r.equals, func(key instanceKey, _ bool) bool { return key.site == site && !lists(snap, key) })
	}
}

// passedBeside reports whether an instance that has just stopped passing has passed for equalAfter together
// with one of these instances of this agent.
func (r *Registry) passedBeside(now time.Time, change takeover, ids []string) bool {
	if change.passedFor < equalAfter {
		return false
	}
	began := now.Add(-change.passedFor)
	return slices.ContainsFunc(ids, func(id string) bool {
		itself := change.local && change.id == id
		return !itself && r.lastPassed(now, id).Sub(began) >= equalAfter
	})
}

// lists reports whether a view still has an instance.
func lists(snap *view.Snapshot, key instanceKey) bool {
	m, found := snap.Member(key.member)
	return found && slices.ContainsFunc(m.Registered, func(i service.Instance) bool { return i.ID == key.id })
}
