package agent

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/internal/snapshot"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/trust"
	"github.com/gossip/gossip/agent/internal/view"
)

// savedMember is another member that the last run of this agent knew.
type savedMember struct {
	name   string
	addr   netip.AddrPort
	status view.Status // alive, failed or left
	lost   time.Time   // when it failed or left; the start of this run if it was alive
}

type savedMembers []savedMember

func newSavedMembers(last snapshot.Previous, self string, now time.Time) savedMembers {
	var list savedMembers
	add := func(node snapshot.Node, status view.Status, lost time.Time) {
		if addr, err := netip.ParseAddrPort(node.Addr); err == nil && node.Name != self {
			list = append(list, savedMember{node.Name, addr, status, lost})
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
// alive. Members that left do not count.
func (l savedMembers) wait(now time.Time) time.Duration {
	wait := time.Duration(0)
	for _, m := range l {
		if m.status != view.StatusLeft {
			wait = max(wait, m.lost.Add(rejoinLimit).Sub(now))
		}
	}
	return wait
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
// failed members.
func (l savedMembers) known(now time.Time, timeout time.Duration) []trust.Known {
	var known []trust.Known
	for _, m := range l {
		if m.status != view.StatusLeft && now.Sub(m.lost) < timeout {
			known = append(known, trust.Known{Name: m.name, Addr: m.addr, Lost: m.lost, Until: m.lost.Add(timeout)})
		}
	}
	return known
}

// restore reads what the last run of this agent wrote, and keeps that file up to date from now on. A
// snapshot_path must be usable. Without one the file is in data_dir, and the agent runs without it if need be.
func (a *Agent) restore() error {
	if path := a.cfg.SnapshotPath; path != "" {
		if err := a.openSnapshot(path); err != nil {
			return fmt.Errorf("%w (-snapshot wants a file in a folder that exists and can be written to)", err)
		}
		return nil
	}
	if a.dataDir == "" {
		return nil
	}
	if err := a.openSnapshot(filepath.Join(a.dataDir, "snapshot")); err != nil {
		a.log.Warn("this agent will not remember its cluster after a restart", "err", err)
	}
	return nil
}

// openDataDir creates and locks this agent's directory in data_dir. The agent runs without it if need be.
func (a *Agent) openDataDir() {
	if a.cfg.DataDir == "" {
		return
	}
	dir := a.cfg.NodeDir()
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		var lock *filelock.Lock
		if lock, err = filelock.Acquire(filepath.Join(dir, "snapshot"), a.owner()); err == nil {
			a.onStop("lock of data_dir", func(context.Context) error { return lock.Release() })
			a.dataDir = dir
			return
		}
	}
	a.log.Warn("this agent will forget its cluster and its entries at a restart; set data_dir to a directory that it can write to",
		"data_dir", a.cfg.DataDir, "err", err)
}

// HasSnapshot reports whether the agent saves its peers, to find its cluster after a restart.
func (a *Agent) HasSnapshot() bool { return a.snapshot != nil }

func (a *Agent) openSnapshot(path string) error {
	w, last, err := snapshot.Open(snapshot.Config{
		Path:   path,
		Rejoin: a.cfg.RejoinAfterLeave,
		Clock:  a.core.MemberTime,
		Logger: a.logs.Logger("serf"),
		Observe: func(operation string, took time.Duration) {
			metrics.AddSample([]string{"serf", "snapshot", operation}, float32(took.Seconds()*1000))
		},
	})
	if err != nil {
		return err
	}
	a.snapshot = w
	a.onStop("snapshot", func(context.Context) error {
		if err := w.Close(); err != nil { // the agent has stopped anyway
			a.log.Warn("the next start may not find the cluster by itself", "err", err)
		}
		return nil
	})
	a.core.Post(state.Restore{Member: last.Clock, Event: last.EventClock, Query: last.QueryClock})
	now := time.Now()
	a.last = newSavedMembers(last, a.cfg.NodeName, now)
	if wait := a.last.wait(now); wait > 0 {
		a.waitUntil = now.Add(wait)
		a.synced.Store(false)
	}
	a.trustTracker.restore(now, a.last.known(now, a.cfg.ReconnectTimeout))
	for _, m := range a.last {
		if m.status == view.StatusFailed {
			a.core.Post(state.RestoreFailed{Name: m.name, Addr: m.addr, Since: m.lost})
		}
	}
	return nil
}
