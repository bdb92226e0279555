package cluster

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// quietProbes is the number of probe intervals without a sign of life that count as silence
	// (package trust explains the number).
	quietProbes = 10
	// ticksPerQuiet is how often the assessment is updated in that time.
	ticksPerQuiet = 10
	// calmTicksPerQuiet replaces it while time alone cannot change the assessment soon, so that an
	// idle agent wakes up less often. Tracker.Tick requires more than 2.
	calmTicksPerQuiet = 3
)

// trustTracker assesses how reliable the view is. It adds a lock and a clock to the pure tracker of
// package trust.
type trustTracker struct {
	synced func() bool
	// poll and holds wake pollMembers and decideHolds after a new loss.
	poll, holds chan struct{}

	mu      sync.Mutex
	tracker *trust.Tracker
	heard   func() time.Time // when a packet last came; nil before there is gossip
	members []*view.Member
}

var _ view.Assessor = (*trustTracker)(nil)

func newTrustTracker(cfg config.Config, synced func() bool) *trustTracker {
	damping := trust.DefaultDamping()
	damping.HalfLife = cfg.FlapHalfLife
	return &trustTracker{
		synced: synced,
		poll:   make(chan struct{}, 1),
		holds:  make(chan struct{}, 1),
		tracker: trust.New(trust.Config{
			Damping:      damping,
			Measured:     true,
			HoldLimit:    cfg.DNSStaleLimit,
			StoppedLimit: config.StoppedLimit(cfg),
		}, cfg.NodeName),
	}
}

// Assess updates the members and returns their assessment.
func (j *trustTracker) Assess(members []*view.Member) view.Assessment {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	j.members = members
	if newLoss := j.tracker.Members(now, members); newLoss {
		wake(j.poll)
		wake(j.holds)
	}
	if j.heard != nil {
		if at := j.heard(); !at.IsZero() {
			j.tracker.Contact(at, "")
		}
	}
	return j.tracker.Assess(now, j.synced()) // the ticks of watchTrust end the holds
}

// with calls f with the lock held.
func (j *trustTracker) with(f func(*trust.Tracker)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f(j.tracker)
}

func (j *trustTracker) lossStatus() (d trust.OpenLosses) {
	j.with(func(t *trust.Tracker) { d = t.OpenLosses() })
	return d
}

func (j *trustTracker) steady(service string, since time.Time) (steady bool) {
	j.with(func(t *trust.Tracker) { steady = t.Steady(service, since) })
	return steady
}

// restore adds the members of the last run that are not in the list.
func (j *trustTracker) restore(now time.Time, members []trust.Known) {
	j.mu.Lock()
	defer j.mu.Unlock()
	listed := make(map[string]bool, len(j.members))
	for _, m := range j.members {
		listed[m.Name] = true
	}
	j.tracker.Restore(now, slices.DeleteFunc(members, func(m trust.Known) bool { return listed[m.Name] }))
	wake(j.poll)
}

// disown forgets members of the last run.
func (j *trustTracker) disown(names []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, name := range names {
		j.tracker.Disown(name)
	}
}

// pruned forgets members that force-leave has removed at once. The view may never show that they left.
func (j *trustTracker) pruned(e *event.Member) {
	for _, m := range e.Members {
		if e.Kind == event.TypeMemberReap && m.Status != view.StatusFailed {
			j.disown([]string{m.Name})
		}
	}
}

// contact records a sign of life. name is the member that gave it, or "" if that is unknown.
func (j *trustTracker) contact(name string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.tracker.Contact(time.Now(), name)
}

// dialed records the result of a connection to a peer.
func (j *trustTracker) dialed(to netip.AddrPort, err error) {
	switch {
	case err == nil:
		j.contact("")
	case errors.Is(err, errno.ConnRefused):
		j.mu.Lock()
		defer j.mu.Unlock()
		j.tracker.Refused(time.Now(), to)
	}
}

// closed records that the host of a member closed the watch connection.
func (j *trustTracker) closed() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.tracker.Closed(time.Now())
}

func (j *trustTracker) tick(healthScore int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.tracker.Tick(time.Now())
	j.tracker.Health(time.Now(), healthScore)
}

// probeListener records answered probes of this agent, and probes of other members.
type probeListener struct {
	gossip.Pinger // may be nil
	trustTracker  *trustTracker
	probed        func()
}

// AckPayload is called for each received probe.
func (w probeListener) AckPayload() []byte {
	w.trustTracker.contact("")
	w.probed()
	if w.Pinger == nil {
		return nil
	}
	return w.Pinger.AckPayload()
}

// PingComplete is called for each answered probe of this agent.
func (w probeListener) PingComplete(node string, rtt time.Duration, payload []byte) {
	w.trustTracker.contact(node)
	if w.Pinger != nil {
		w.Pinger.PingComplete(node, rtt, payload)
	}
}

// watchTrust assesses the view at regular intervals, because time alone can change the result. It
// also saves and logs when an isolation begins or ends. It runs until the cluster stops.
func (c *Cluster) watchTrust() {
	// Give the tracker the time without packets that counts as silence, and the time of the last packet.
	quiet := quietProbes * c.gossip.ProbeInterval()
	c.trustTracker.mu.Lock()
	c.trustTracker.tracker.Quiet(quiet)
	c.trustTracker.heard = c.gossip.LastPacket
	c.trustTracker.mu.Unlock()

	tick := time.NewTicker(quiet / ticksPerQuiet)
	defer tick.Stop()
	wasIsolated := false
	savedSince := c.isolatedSince
	for {
		select {
		case <-tick.C:
		case <-c.life.Done():
			return
		}

		c.trustTracker.tick(c.gossip.HealthScore())
		c.view.Reassess()
		snap := c.view.Roster()
		confidence := snap.Confidence

		// While no packets arrive, pushed entries do not arrive either. So compare the stores, which
		// either fetches the changes or shows that no member can be reached.
		silent := len(snap.Members) > 1 && time.Since(c.gossip.LastPacket()) > quiet/2
		if silent {
			c.entryRepair.Wake()
		}

		// Tick less often while packets arrive, the view is complete, and no member is flapping.
		incomplete := !confidence.Synced || confidence.Isolated || confidence.VisibleShare < 1
		if silent || incomplete || len(snap.Marks.Suppressed()) > 0 {
			tick.Reset(quiet / ticksPerQuiet)
		} else {
			tick.Reset(quiet / calmTicksPerQuiet)
		}
		metrics.SetGauge([]string{"gossip", "view", "visible_share"}, float32(confidence.VisibleShare))

		savedSince = c.saveIsolation(savedSince, confidence.Synced)
		if confidence.Isolated != wasIsolated {
			c.reportIsolation(confidence)
			wasIsolated = confidence.Isolated
		}
	}
}

// saveIsolation saves for the next run since when the agent is isolated, or the zero time if it is
// not. It takes the time that is saved so far, and returns the time that is saved afterwards.
func (c *Cluster) saveIsolation(saved time.Time, synced bool) time.Time {
	since := c.trustTracker.lossStatus().Since
	if !synced || c.snapshot == nil {
		return saved
	}

	beganOrEnded := since.IsZero() != saved.IsZero()
	beganEarlier := since.Before(saved)
	if beganOrEnded || beganEarlier {
		c.snapshot.RecordIsolation(since)
		return since
	}
	return saved
}

// reportIsolation logs that an isolation has begun or ended. If it has begun, the members are polled.
func (c *Cluster) reportIsolation(confidence view.Confidence) {
	metrics.SetGauge([]string{"gossip", "view", "isolated"}, gauge(confidence.Isolated))
	if confidence.Isolated {
		wake(c.trustTracker.poll)
		c.log.Warn("this agent appears isolated from its cluster", "evidence", confidence.Evidence)
	} else {
		c.log.Info("this agent is no longer isolated from its cluster")
	}
}

func gauge(b bool) float32 {
	if b {
		return 1
	}
	return 0
}

// Undamp forgets the failures of a member.
func (c *Cluster) Undamp(member string) {
	c.trustTracker.with(func(t *trust.Tracker) { t.Undamp(member) })
	c.view.Reassess()
}
