package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/snapshot"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// savedMember is another member that the last run of this agent knew.
type savedMember struct {
	name   string
	addr   netip.AddrPort
	status view.Status // alive, failed or left
	lost   time.Time   // when it failed or left; the start of this run if it was alive
	tags   map[string]string
}

// seenIn reports whether a view knows more about the member than listFailed has told it.
func (m savedMember) seenIn(snap *view.Snapshot) bool {
	now, listed := snap.Member(m.name)
	return listed && (now.Status != view.StatusFailed || snap.Marks.Of(m.name).Since.After(m.lost))
}

type savedMembers []savedMember

func newSavedMembers(last snapshot.Previous, self string, now time.Time) savedMembers {
	var list savedMembers
	add := func(node snapshot.Node, status view.Status, lost time.Time) {
		if addr, err := netip.ParseAddrPort(node.Addr); err == nil && node.Name != self {
			list = append(list, savedMember{node.Name, addr, status, lost, last.TagsOf(node.Name)})
		}
	}
	for _, node := range last.Alive {
		add(node, view.StatusAlive, now)
	}
	for _, g := range last.Gone {
		status := view.StatusFailed
		if g.Left {
			status = view.StatusLeft
		}
		if g.Time.After(now) { // the clock was wrong
			g.Time = now
		}
		add(g.Node, status, g.Time)
	}
	return list
}

// wait returns how long DNS waits for the members: rejoinLimit from when the last of them was seen
// alive. Members that left do not count. Nor do failed ones for a survivor.
func (l savedMembers) wait(now time.Time, survivor bool) time.Duration {
	wait := time.Duration(0)
	for _, m := range l {
		if m.status == view.StatusAlive || m.status == view.StatusFailed && !survivor {
			wait = max(wait, m.lost.Add(rejoinLimit).Sub(now))
		}
	}
	return wait
}

func (l savedMembers) has(status view.Status) bool {
	return slices.ContainsFunc(l, func(m savedMember) bool { return m.status == status })
}

// survived reports whether the last run was isolated, or had outlived all other members. Such an agent
// answers for its own services and for other sites as before, even if its seeds are gone.
func (c *Cluster) survived() bool {
	return c.last.has(view.StatusFailed) && (!c.isolatedSince.IsZero() || !c.last.has(view.StatusAlive))
}

// contacts returns the members to contact after a restart: in random order those that were alive, then
// the last ones that failed or left.
func (l savedMembers) contacts() savedMembers {
	list := slices.Clone(l)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	sort.SliceStable(list, func(i, j int) bool { return list[j].lost.Before(list[i].lost) })
	most := rejoinBatch
	for _, m := range list {
		if m.status == view.StatusAlive {
			most++
		}
	}
	return list[:min(len(list), most)]
}

// known lists the members that did not leave. They are forgotten as long after their failure as all
// failed members. isolated is the first loss of an isolation that lasted until the restart, or zero.
func (l savedMembers) known(now, isolated time.Time, timeout time.Duration) []trust.Known {
	var known []trust.Known
	for _, m := range l {
		if m.status != view.StatusLeft && now.Sub(m.lost) < timeout {
			failed := m.status == view.StatusFailed
			isolating := !isolated.IsZero() && !m.lost.Before(isolated)
			known = append(known, trust.Known{
				Name: m.name, Addr: m.addr, Lost: m.lost, Until: m.lost.Add(timeout), Isolating: isolating, Settled: failed && !isolating,
			})
		}
	}
	return known
}

// addrs returns the addresses of the members that did not leave. As in a run, old failures count
// only for an agent that was alone.
func (l savedMembers) addrs() map[string]netip.AddrPort {
	addrs, alone := make(map[string]netip.AddrPort, len(l)), !l.has(view.StatusAlive)
	for _, m := range l {
		if m.status != view.StatusLeft && (alone || time.Since(m.lost) <= state.AbsentAge) {
			addrs[m.name] = m.addr
		}
	}
	return addrs
}

// recordSkipped saves that user events up to a time are from before the join.
func (c *Cluster) recordSkipped(upTo lamport.Time) {
	if c.snapshot != nil {
		c.snapshot.RecordSkipped(upTo)
	}
}

// saveWait is how long a handler waits for a slow disk.
const saveWait = time.Second

// SaveEvents waits until the snapshot has the emitted events, so that a crash repeats none.
func (c *Cluster) SaveEvents() {
	if c.snapshot != nil {
		c.snapshot.Flush(saveWait)
	}
}

// restore reads what the last run of this agent wrote, and keeps that file up to date from now on. A
// snapshot_path must be usable. Without one the file is in data_dir, and the agent runs without it if need be.
func (c *Cluster) restore() error {
	if path := c.cfg.SnapshotPath; path != "" {
		if err := c.openSnapshot(path); err != nil {
			return fmt.Errorf("%w (-snapshot wants a file in a folder that exists and can be written to)", err)
		}
		return nil
	}
	if c.place.Dir == "" {
		return nil
	}
	if err := c.openSnapshot(filepath.Join(c.place.Dir, "snapshot")); err != nil {
		c.log.Warn("this agent will not remember its cluster after a restart", "err", err)
	}
	return nil
}

// HasSnapshot reports whether the agent saves its peers, to find its cluster after a restart.
func (c *Cluster) HasSnapshot() bool { return c.snapshot != nil }

func (c *Cluster) openSnapshot(path string) error {
	w, last, err := snapshot.Open(snapshot.Config{
		Path:   path,
		Rejoin: c.cfg.RejoinAfterLeave,
		// A host outlives the seeds of its invitation, whose name and key keep other clusters out.
		KeepMembers: config.Invited(c.cfg),

		Clock:  c.core.MemberTime,
		Logger: c.logs.Logger("serf"),
		Observe: func(operation string, took time.Duration) {
			metrics.AddSample([]string{"serf", "snapshot", operation}, float32(took.Seconds()*1000))
		},
	})
	if err != nil {
		return err
	}
	c.snapshot = w
	c.life.OnStop("snapshot", func(context.Context) error {
		if err := w.Close(); err != nil { // the agent has stopped anyway
			c.log.Warn("the next start may not find the cluster by itself", "err", err)
		}
		return nil
	})
	now := time.Now()
	c.last, c.isolatedSince = newSavedMembers(last, c.cfg.NodeName, now), last.Isolated
	c.splitFormer()
	c.core.Post(state.Restore{
		Member: last.Clock, Event: last.EventClock, Query: last.QueryClock, Members: c.last.addrs(),
		Joined: last.Joined, Left: last.Left || last.IgnoredLeave, EventBeforeLeave: last.EventClockBeforeLeave,
		Private: c.cfg.SnapshotPath == "",
	})
	if wait := c.last.wait(now, c.survived()); wait > 0 || c.survived() {
		c.mu.Lock()
		c.joining = c.joining.expecting(now.Add(wait))
		c.mu.Unlock()
		c.advanceAfter(wait)
	}
	return nil
}

// recall makes the members of the last run count as missing, and lists the failed ones.
func (c *Cluster) recall() {
	c.move.mu.Lock()
	defer c.move.mu.Unlock()
	now, last := time.Now(), c.saved()
	c.trustTracker.restore(now, last.known(now, c.isolatedSince, c.cfg.ReconnectTimeout))
	c.core.Post(state.Recall{Members: last.addrs()})
	c.listFailed(slices.DeleteFunc(slices.Clone(last), func(m savedMember) bool { return m.status != view.StatusFailed }))
}

// listFailed lists members as failed, unless this run has seen them.
func (c *Cluster) listFailed(members savedMembers) {
	for _, m := range members {
		c.core.Post(state.RestoreFailed{Name: m.name, Addr: m.addr, Since: m.lost, Tags: m.tags})
	}
}

// recordFailed saves for the next run that members have failed.
func (c *Cluster) recordFailed(members savedMembers) {
	if c.snapshot == nil || len(members) == 0 {
		return
	}
	failed := &event.Member{Kind: event.TypeMemberFailed}
	for _, m := range members {
		failed.Members = append(failed.Members, &view.Member{
			Name: m.name, Addr: m.addr.Addr(), Port: m.addr.Port(), Tags: m.tags, Status: view.StatusFailed,
		})
	}
	c.snapshot.Record(failed)
}
