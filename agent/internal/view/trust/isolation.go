package trust

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/suggest"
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

// explainedByRefusal reports whether the host of the member refused a connection after the member was
// lost, or at most Burst before. Then only the agent is gone, and the network works.
func (p *peer) explainedByRefusal(now time.Time) bool {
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
		p.firstRefused = now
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

// updateIsolation decides whether this agent is isolated. An isolation begins as soon as no member is
// heard, or most are lost. It ends Config.Quiet after both signs are gone, because the members return
// one by one.
func (t *Tracker) updateIsolation(now time.Time) {
	if t.cfg.Quiet <= 0 {
		return
	}

	silence := t.silence(now)
	t.silent = silence != ""
	minority := t.minority(now) // also during a silence, because it updates t.losses
	evidence := cmp.Or(silence, minority)

	switch {
	case evidence != "":
		if !t.isolated {
			t.losses.since = now
			t.touchLosses()
		}
		t.isolated = true
		t.evidence = evidence + t.losses.advice()
		t.clearSince = time.Time{}
		t.impaired = now
	case !t.isolated:
		// There is no isolation, and no sign of one.
	case t.clearSince.IsZero():
		// The signs have just gone.
		t.clearSince = now
		t.evidence = fmt.Sprintf("isolated until %s; members may still return", now.Format(time.TimeOnly))
	case now.Sub(t.clearSince) >= t.cfg.Quiet:
		// The isolation ends. The members that have not returned have really failed.
		t.isolated = false
		t.evidence = ""
		t.clearSince = time.Time{}
		t.losses.since = time.Time{}
		t.losses.minority = false
		t.losses.lapsed = false
		t.settle(now)
	}
}

// minority returns the evidence that this agent is in the smaller part of its cluster, or "".
// It records the result in t.losses.minority.
func (t *Tracker) minority(now time.Time) string {
	l := &t.losses
	remaining := 1 + t.visible // the members that remain, including this agent

	// Most members are lost if the open losses (failures that may be due to an isolation) outnumber
	// the remaining members. It is also enough that most do not answer this agent's polls, but only
	// within Burst of the last failure: if no further failures follow, the polls are wrong.
	mostMissPolls := l.majoritySilent() && now.Sub(l.lastOpened) <= Burst
	mostLost := len(l.open) > remaining || mostMissPolls
	if !mostLost {
		l.minority = false
		return ""
	}

	// If the host of a lost member refuses connections, the network works, which explains the loss.
	// So a partition needs enough unexplained losses, or a lost member whose service port accepts:
	// then the refusals may come from a firewall.
	likePartition := l.unexplained > remaining || l.accepting
	alreadyInMinority := l.minority
	if !likePartition && !alreadyInMinority {
		return ""
	}
	l.minority = true

	if len(l.open) > remaining && !l.accepting {
		return fmt.Sprintf("%d members vanished within a minute, which is more than the %d that are left, this one included",
			len(l.open), remaining)
	}
	return "most members do not answer"
}

// advice continues the evidence of an isolation. Each request that the isolation refuses quotes it, so
// it says what the operator can do.
func (l *losses) advice() string {
	if l.accepting { // a removal would take these services away
		return ", but services of them accept connections, " +
			"so a firewall may block the gossip port, or their agents have stopped"
	}
	return "; if they are gone for good, remove them with '" + suggest.Command("gossip force-leave NAME") + "'"
}

// minSilent is the minimum number of silent members: one alone is as likely gone as this agent is
// isolated.
const minSilent = 2

// silence returns the evidence that no member can be heard, or "". That requires Config.Quiet without
// a sign of life, and at least minSilent members whose silence has no other explanation.
func (t *Tracker) silence(now time.Time) string {
	// A refused connection counts as a sign of life, unless it may come from a firewall.
	heard := latest(t.awake, t.contact)
	ended := t.agentsEnded() // refusals come from hosts whose agents have ended
	if ended {
		heard = latest(heard, t.refused)
	}
	if now.Sub(heard) < t.cfg.Quiet {
		return ""
	}

	known := t.visible + t.failed
	gone := 0
	for _, p := range t.peers {
		if p.unseen() { // it is not listed, but known from before a restart
			known++
		}
		if p.present() && t.knownGone(now, p, ended) {
			gone++
		}
	}

	silent := known - gone
	if silent < minSilent {
		return ""
	}
	return fmt.Sprintf("no sign of life from any of %d other members since %s", silent, heard.Format(time.TimeOnly))
}

// knownGone reports whether a member is silent because its agent is gone, so that its silence is no
// sign of an isolation. agentsEnded means that refused connections come from hosts whose agents have
// ended, and not from a firewall.
func (t *Tracker) knownGone(now time.Time, p *peer, agentsEnded bool) bool {
	if p.settled {
		return true // it failed while this agent reached its cluster
	}
	if !p.explainedByRefusal(now) {
		return false
	}

	// Its host refuses connections. That is enough for a member that is only known from before a
	// restart. For any other, the refusal must not come from a firewall that rejects all packets of
	// this agent. There is no such firewall if other members were heard long after the first refusal.
	othersHeardLater := t.contact.Sub(p.firstRefused) >= t.cfg.Quiet
	return p.unseen() || agentsEnded || othersHeardLater
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
