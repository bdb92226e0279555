package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

const (
	// settleTime is how long missing members are ignored after a new connection to the agent. The agent
	// may have just started, and needs some seconds to learn of all members.
	settleTime = 10 * time.Second
	// quiet is trust.Config.Quiet. Every list of the agent is a sign of life, so it only determines
	// how long an isolation lasts after its signs are gone.
	quiet = 10 * time.Second
	// reassessInterval is how often the members of a Serf agent are assessed if nothing changes.
	reassessInterval = time.Second
)

// Config sets up a Mirror.
type Config struct {
	// Local is the name of the member on this host, or empty.
	Local string
	// StaleLimit is how long members are used without a connection to the agent; 0 means not at
	// all.
	StaleLimit time.Duration
	// FlapHalfLife is the agent's setting, for Serf agents.
	FlapHalfLife time.Duration
	Log          hclog.Logger // nil: none
}

// Mirror keeps a view.Store up to date. Call Follow or FollowFile, and only once.
type Mirror struct {
	cfg   Config
	log   hclog.Logger
	store *view.Store
	ready atomic.Bool

	// Only the goroutine that runs Follow or FollowFile uses these fields.
	now            time.Time
	source         client.View
	converter      converter
	marks          view.Marks // that the source reports
	firstConnected time.Time  // when the first connection was made
	tracker        *trust.Tracker
	hold           trust.Hold
	complete       bool            // the agent has joined, and lists all members that were alive or held
	holdEnds       time.Time       // when the next hold of a member ends; zero if none is held
	assessment     view.Assessment // the last one with a connection
	limitLogged    bool            // the end of StaleLimit was logged
}

// New returns a mirror without members.
func New(cfg Config) *Mirror {
	m := &Mirror{cfg: cfg, log: cfg.Log, store: view.NewStore(cfg.Local), hold: trust.Hold{Limit: cfg.StaleLimit}}
	if m.log == nil {
		m.log = hclog.NewNullLogger()
	}
	damping := trust.DefaultDamping()
	damping.HalfLife = cfg.FlapHalfLife
	m.tracker = trust.New(trust.Config{Quiet: quiet, Damping: damping}, cfg.Local)
	m.store.SetAssessor(assessor{m})
	return m
}

// Store returns the store with the members.
func (m *Mirror) Store() *view.Store { return m.store }

// Ready reports whether the view can be used: there was a list of an agent that has joined its
// cluster, and StaleLimit has not passed. Safe for concurrent use.
func (m *Mirror) Ready() bool { return m.ready.Load() }

// Follow publishes the members of the watcher's agent until ctx ends. The caller runs the watcher.
func (m *Mirror) Follow(ctx context.Context, w *client.Watcher) {
	for {
		v, newer := w.Watch()
		again := m.apply(time.Now(), v)
		var due <-chan time.Time
		if !again.IsZero() {
			due = time.After(time.Until(again))
		}
		select {
		case <-ctx.Done():
			return
		case <-newer:
		case <-due:
		}
	}
}

// apply publishes a view. It returns when to call it again although nothing changed; zero means
// never.
func (m *Mirror) apply(now time.Time, v client.View) time.Time {
	again := m.update(now, v)
	if m.holdEnds.After(now) && (again.IsZero() || m.holdEnds.Before(again)) {
		return m.holdEnds
	}
	return again
}

// update handles the latest state v of the connection to the agent: it publishes the agent's members,
// or handles an outage. again is when to call update even if v stays the same; zero means never.
// again does not cover the times at which held members expire, which apply tracks.
func (m *Mirror) update(now time.Time, v client.View) (again time.Time) {
	was := m.source
	m.now = now
	m.source = v

	isSerf := v.Confidence == nil // a Serf agent does not report how reliable its list is
	switch {
	case v.Updated.IsZero():
		// The agent has never sent a list.
		newError := v.Err != nil && (was.Err == nil || was.Err.Error() != v.Err.Error())
		if newError {
			m.log.Warn("the agent cannot be reached; DNS answers SERVFAIL in the meantime", "error", explainAuthError(v.Err))
		}
		return time.Time{}
	case !v.Connected:
		return m.outage(was)
	case !isSerf && !v.Confidence.Synced && !m.ready.Load():
		// The agent has not joined its cluster yet. Another list follows when it has.
		return time.Time{}
	}

	if m.firstConnected.IsZero() {
		m.firstConnected = v.Since
	}
	if !was.Connected {
		m.log.Info("following the agent", "members", len(v.Members))
	}
	members, marks := m.converter.convert(m.withMissing(v.Members))
	m.publish(members, marks)
	m.ready.Store(true)
	m.limitLogged = false

	// A Serf agent does not report isolation, so the mirror must assess its list regularly.
	if isSerf {
		again = now.Add(reassessInterval)
	}

	// After a reconnect, the list of any agent is distrusted for settleTime. Look again at the end of
	// that time, unless the regular assessment comes first.
	if m.settling() {
		settledAt := v.Since.Add(settleTime)
		if again.IsZero() || settledAt.Before(again) {
			again = settledAt
		}
	}
	return again
}

// withMissing keeps members in DNS that the agent may have forgotten. The agent's list is unreliable
// shortly after a reconnect (settling), or if the agent says so. Each member that was in the answers
// and is missing in such a list is then added as failed, which lets the mirror hold it in the answers
// for a time. A reliable list is returned as it is.
//
// It sets m.complete if the agent has joined its cluster, is not settling, and no member was added.
func (m *Mirror) withMissing(list []api.Member) []api.Member {
	m.complete = !m.settling() && m.source.Confidence != nil && m.source.Confidence.Synced
	if !m.settling() && m.source.Confidence.Distrust() == "" {
		return list
	}

	last := m.store.Load()
	all := slices.Clone(list)
	for _, old := range last.Nodes() {
		_, listed := slices.BinarySearchFunc(list, old.Name, func(m api.Member, name string) int {
			return strings.Compare(m.Name, name)
		})
		if listed {
			continue
		}
		if old.Status == view.StatusAlive || last.Marks.Of(old.Name).Held {
			missing := view.ToAPI(old, view.Mark{})
			if !missing.External { // external nodes never have the status failed
				missing.Status = api.StatusFailed
			}
			all = append(all, missing)
			m.complete = false
		}
	}
	sortMembers(all)
	return all
}

// outage keeps the last members, marked as stale, while the agent cannot be reached. It returns when
// StaleLimit ends. After that, the mirror is not ready, and the result is zero.
func (m *Mirror) outage(was client.View) (again time.Time) {
	if was.Connected && m.cfg.StaleLimit > 0 {
		m.log.Warn("the agent cannot be reached; DNS answers from the last known members, marked as stale",
			"error", explainAuthError(m.source.Err), "limit", m.cfg.StaleLimit)
	}

	m.store.Reassess()
	end := m.source.Since.Add(m.cfg.StaleLimit)
	if m.now.Before(end) {
		return end
	}

	m.ready.Store(false)
	if !m.limitLogged {
		m.limitLogged = true
		m.log.Error("the agent could not be reached for too long; DNS answers SERVFAIL until it responds",
			"error", explainAuthError(m.source.Err), "limit", m.cfg.StaleLimit)
	}
	return time.Time{}
}

// explainAuthError explains a rejected token.
func explainAuthError(err error) error {
	if errors.Is(err, client.ErrAuth) {
		return fmt.Errorf("%w: give the rpc_auth of the agent, or a token that may read all services", err)
	}
	return err
}

func (m *Mirror) publish(members []*view.Member, marks view.Marks) {
	m.marks = marks
	if m.store.Load().Rev > 0 && slices.Equal(members, m.store.Load().Nodes()) {
		m.store.Reassess()
		return
	}
	m.store.PublishNodes(members)
}

// settling reports whether the agent was reached again a moment ago.
func (m *Mirror) settling() bool {
	return m.source.Since.After(m.firstConnected) && m.now.Before(m.source.Since.Add(settleTime))
}

// assessor is the assessor of the store.
type assessor struct{ m *Mirror }

// Assess returns how reliable the members are, and which are held. Serf agents report no holds,
// and a restarted agent cannot, so the mirror adds its own.
func (j assessor) Assess(members []*view.Member) (a view.Assessment) {
	a = j.m.assess(members)

	// An agent that measures its isolation has decided about the members that it lists. If it lists
	// all of them, the mirror adds no holds.
	agentHasDecided := a.Confidence.Measured && j.m.complete
	own := a
	own.Confidence.Isolated = a.Confidence.Isolated && !agentHasDecided
	own, j.m.holdEnds = j.m.hold.Apply(j.m.now, members, own)
	if own.Confidence.Isolated {
		return own
	}
	return a
}

// assess returns how reliable the agent's list of members is, before the mirror decides which failed
// members to hold. Without a connection, it returns the last assessment, marked as stale. An agent
// that may not know all members yet counts as isolated.
func (m *Mirror) assess(members []*view.Member) view.Assessment {
	if !m.source.Connected {
		v := m.assessment
		v.Confidence.Stale = true
		v.Confidence.Evidence = "the agent that provides the members cannot be reached since " +
			m.source.Since.Format(time.TimeOnly)
		return v
	}

	v := m.agentAssessment(members)
	switch {
	case !v.Confidence.Synced:
		v.Confidence.Isolated = true
		v.Confidence.Evidence = "it has not joined its cluster yet"
	case m.settling() && !v.Confidence.Isolated:
		v.Confidence.Isolated = true
		v.Confidence.Evidence = fmt.Sprintf("it was reached again at %s, and may not know everyone yet",
			m.source.Since.Format(time.TimeOnly))
	}
	m.assessment = v
	return v
}

// agentAssessment returns the assessment of the agent, or one of package trust for a Serf agent.
func (m *Mirror) agentAssessment(members []*view.Member) view.Assessment {
	if c := m.source.Confidence; c != nil {
		return view.Assessment{
			Confidence: view.Confidence{Confidence: *c},
			Marks:      m.marks,
		}
	}
	m.tracker.Members(m.now, members)
	m.tracker.Contact(m.now, "")
	m.tracker.Tick(m.now)
	const synced = true // a Serf agent does not report whether it has joined
	v := m.tracker.Assess(m.now, synced)
	v.Confidence.LastContact = time.Time{} // that the agent answers says nothing of the others
	return v
}
