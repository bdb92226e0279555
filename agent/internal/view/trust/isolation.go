package trust

import (
	"fmt"
	"slices"
	"time"
)

// times are sorted. The zero time is never among them.
type times []time.Time

// until returns how many times are not later than at. After a restart thousands are equal, so they
// are added and removed at their end, where nothing has to be moved.
func (t times) until(at time.Time) int {
	i, _ := slices.BinarySearchFunc(t, at, func(one, at time.Time) int {
		if one.After(at) {
			return 1
		}
		return -1
	})
	return i
}

func (t *times) add(at time.Time) {
	if !at.IsZero() {
		*t = slices.Insert(*t, t.until(at), at)
	}
}

func (t *times) remove(at time.Time) {
	if i := t.until(at); i > 0 && (*t)[i-1].Equal(at) {
		*t = slices.Delete(*t, i-1, i)
	}
}

// expire removes the times before at.
func (t *times) expire(at time.Time) {
	if i, _ := slices.BinarySearchFunc(*t, at, time.Time.Compare); i > 0 {
		*t = slices.Delete(*t, 0, i)
	}
}

// burst returns how many of the times are within a duration, if there is a place where these are
// more than limit. Otherwise it returns 0.
func (t times) burst(d time.Duration, limit int) int {
	for i := 0; i+limit < len(t); i++ {
		if t[i+limit].Sub(t[i]) <= d {
			return t.until(t[i].Add(d)) - i
		}
	}
	return 0
}

// accountedFor reports whether the host of the member refused a connection after the member was
// lost, or at most Burst before. Then only the agent is gone, and the network works.
func (p *peer) accountedFor(now time.Time) bool {
	switch {
	case p.refused.IsZero():
		return false
	case p.mark.Since.IsZero(): // still alive
		return now.Sub(p.refused) <= Burst
	default:
		return p.mark.Since.Sub(p.refused) <= Burst
	}
}

func (p *peer) refuse(now time.Time) {
	if p.refused.IsZero() {
		p.refusing = now
	}
	p.refused = now
}

// Closed records that the host of a member closed an idle connection, as it does when the agent ends.
func (t *Tracker) Closed(now time.Time) { t.closed = now }

// watchDelay is how long after a join the idle connection may still be missing.
const watchDelay = time.Second

// agentsEnded reports whether refusals since the last sign of life mean that agents have ended, and
// not that a firewall rejects this agent. Right after a join there is no evidence of a firewall.
func (t *Tracker) agentsEnded() bool {
	return t.contact.Sub(t.joined) < watchDelay || t.contact.Sub(t.closed) < t.cfg.Quiet
}

// updateIsolation decides whether this agent is isolated.
func (t *Tracker) updateIsolation(now time.Time) {
	if t.cfg.Quiet <= 0 {
		return
	}
	evidence := t.silence(now)
	if left := 1 + t.visible; evidence == "" {
		if lost := t.unexplained.burst(Burst, left); lost > 0 {
			evidence = fmt.Sprintf("%d members vanished within a minute, which is more than the %d that are left, this one included, "+
				"and none of their hosts refused a connection", lost, left)
		}
	}
	switch {
	case evidence != "":
		t.isolated, t.because, t.good = true, evidence, time.Time{}
		t.impaired = now
	case !t.isolated:
	case t.good.IsZero():
		t.good = now
		t.because = fmt.Sprintf("isolated until %s; members may still return", now.Format(time.TimeOnly))
	case now.Sub(t.good) >= t.cfg.Quiet:
		t.isolated, t.because, t.good = false, "", time.Time{}
	}
}

// minSilent is the minimum number of silent members: one alone is as likely gone as this agent is
// isolated.
const minSilent = 2

// silence returns the evidence that no member can be heard, or "".
func (t *Tracker) silence(now time.Time) string {
	heard, ended := latest(t.awake, t.contact), t.agentsEnded()
	if ended {
		heard = latest(heard, t.refused)
	}
	if now.Sub(heard) < t.cfg.Quiet {
		return ""
	}
	silent := t.visible + t.failed
	for _, p := range t.peers {
		if p.unseen() {
			silent++
		}
		if p.present() && p.accountedFor(now) && (ended || p.unseen() || t.contact.Sub(p.refusing) >= t.cfg.Quiet) {
			silent--
		}
	}
	if silent < minSilent {
		return ""
	}
	return fmt.Sprintf("no sign of life from any of %d other members since %s", silent, heard.Format(time.TimeOnly))
}
