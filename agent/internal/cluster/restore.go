package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/snapshot"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// recordSkipped saves that user events up to a time are from before the join.
func (c *Cluster) recordSkipped(upTo lamport.Time, known event.History) {
	if c.snapshot != nil {
		c.snapshot.RecordSkipped(upTo, known)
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
	path := c.snapshotPath()
	if path == "" {
		return nil
	}

	err := c.openSnapshot(path)
	if err != nil && c.cfg.SnapshotPath != "" {
		return fmt.Errorf("%w (-snapshot must name a file in an existing, writable directory)", err)
	}
	if err != nil {
		c.log.Warn("this agent will not remember its cluster after a restart", "err", err)
	}
	return nil
}

// snapshotPath returns the path of the snapshot, or "" if the agent saves none.
func (c *Cluster) snapshotPath() string {
	if c.cfg.SnapshotPath != "" || c.place.Dir == "" {
		return c.cfg.SnapshotPath
	}
	return filepath.Join(c.place.Dir, "snapshot")
}

// HasSnapshot reports whether the agent saves its peers, to find its cluster after a restart.
func (c *Cluster) HasSnapshot() bool { return c.snapshot != nil }

// openSnapshot opens the snapshot file, and restores the members and Lamport clocks of the last run
// from it.
func (c *Cluster) openSnapshot(path string) error {
	w, last, err := snapshot.Open(snapshot.Config{
		Path:   path,
		Rejoin: c.cfg.RejoinAfterLeave,
		// The seeds in an invitation may be gone by the next start, so keep the members. That is safe,
		// because the invitation's cluster name and key keep other clusters out.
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
	c.lastRun = newSavedMembers(last, c.cfg.NodeName, now)
	c.isolatedSince = last.Isolated

	// Entries with a former name of this agent are not other members. removeFormerNames handles
	// them.
	isFormerSelf := func(m savedMember) bool { return slices.Contains(c.place.FormerNames, m.name) }
	for _, m := range c.lastRun {
		if isFormerSelf(m) {
			c.formerSelves = append(c.formerSelves, m)
		}
	}
	c.lastRun = slices.DeleteFunc(c.lastRun, isFormerSelf)
	c.restarted = len(c.lastRun) > 0

	c.core.Post(state.Restore{
		Member:           last.Clock,
		Event:            last.EventClock,
		Query:            last.QueryClock,
		History:          last.History,
		Members:          c.lastRun.addrs(),
		Joined:           last.Joined,
		Left:             last.Left || last.IgnoredLeave,
		EventBeforeLeave: last.EventClockBeforeLeave,
		Private:          c.cfg.SnapshotPath == "",
	})

	// The agent is not ready until it has searched for the saved members. survived means that its last
	// run was isolated, or had outlived all other members. Such an agent must search even if the time
	// to wait for members is 0.
	survived := c.lastRun.survived(c.isolatedSince)
	if wait := c.lastRun.wait(now, survived); wait > 0 || survived {
		c.search.WaitUntil = now.Add(wait)
		c.search.Synced = false
		c.reassessAfter(wait)
	}
	return nil
}
