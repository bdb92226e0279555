package gossip

import (
	"io"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/history"
)

// Evidence is an observation about a member. memberlist reports most of them only in its log.
type Evidence struct {
	Member string // "" means this agent
	Kind   string // of package history
	Text   string
}

// observe passes an observation to the parts of this package that need it, and to Config.Observe.
func (g *Gossip) observe(e Evidence) {
	switch e.Kind {
	case history.DeclaredFailed:
		g.failures.declared(e.Member)
	case history.Refuted:
		g.starvation.massStart.noteChange(time.Now())
	case history.ProbeFailed:
		g.starvation.watch()
	case history.Suspect:
		time.AfterFunc(loggedEarly, g.suspectsMayHaveChanged)
		g.verifySuspicion(e.Member)
	}
	if g.cfg.Observe != nil {
		g.cfg.Observe(e)
	}
}

// memberlistLog receives memberlist's log messages, which have the level in brackets. It reports
// what they say about members, and passes them on.
type memberlistLog struct {
	next    io.Writer
	observe func(Evidence)
	// suspected is called when memberlist refutes a suspicion. The refutation must reach the member that
	// suspects this agent before that member marks it as failed.
	suspected func(by string)
	// refused receives the host:port of a connection with another key.
	refused func(addr string)
}

// Write receives one log message. It drops the messages about members that nameFilter ignores.
func (l memberlistLog) Write(line []byte) (int, error) {
	event := mlprivate.ParseLog(string(line))
	switch event.Kind {
	case mlprivate.LogIgnored:
		return len(line), nil
	case mlprivate.LogRefutedSuspect:
		l.suspected(event.Name)
	case mlprivate.LogWrongKey:
		l.refused(event.Detail)
	}

	if e := evidenceOf(event); e.Kind != "" {
		l.observe(e)
	}
	return l.next.Write(line)
}

// evidenceOf describes an event for users. It returns the zero value if the event is about no member.
// A refutation is about this agent, whatever name the event has.
func evidenceOf(e mlprivate.LogEvent) Evidence {
	switch e.Kind {
	case mlprivate.LogProbeFailed:
		return Evidence{e.Name, history.ProbeFailed, "no answer to UDP probe; asked other members to probe it"}
	case mlprivate.LogTCPOnly:
		return Evidence{e.Name, history.TCPOnly, "answers by TCP but not by UDP: check firewalls for UDP"}
	case mlprivate.LogSuspect:
		return Evidence{e.Name, history.Suspect, "no answer to any probe; marked as suspect"}
	case mlprivate.LogDeclaredFailed:
		text := "the member did not refute the suspicion; confirmed by other members: " + e.Detail
		return Evidence{e.Name, history.DeclaredFailed, text}
	case mlprivate.LogRefutedSuspect:
		return Evidence{"", history.Refuted, "suspected by " + e.Name}
	case mlprivate.LogRefutedDead:
		return Evidence{"", history.Refuted, "declared failed by " + e.Name}
	case mlprivate.LogRefutedAlive:
		const text = "another agent sent a different state for this agent, perhaps with the same name"
		return Evidence{"", history.Refuted, text}
	case mlprivate.LogNewAddress:
		return Evidence{e.Name, history.Address, "from " + e.Detail}
	case mlprivate.LogConflict:
		return Evidence{e.Name, history.Conflict, "known at " + e.Detail}
	default:
		return Evidence{}
	}
}
