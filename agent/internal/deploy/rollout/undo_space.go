package rollout

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
)

// Limits of the present and previous releases with files, which undos need.
const (
	// maxUndoBytes holds 200 services of full size without a warning. Package catalog does not count
	// this much against the instances.
	maxUndoBytes = 32 << 20
	// earlierUndoBytes is the limit of gossip 0.6.0. Each start of a rollout there deletes the rest.
	earlierUndoBytes = 4 << 20
	undoWarnPercent  = 80
)

const shrinkUndos = "make the files of the services smaller, or use 'gossip deploy NAME -retire'"

// undoSpace decides whether the store has room for the releases that undos need. The limit depends
// on the gossip versions of all members.
type undoSpace struct {
	used    int      // bytes
	earlier []string // members with earlierUndoBytes
	unknown []string // members that have not answered
}

func newUndoSpace(used int, members []*view.Member, answers map[string]answer) undoSpace {
	s := undoSpace{used: used}
	for _, m := range members {
		a, answered := answers[m.Name]
		mayRunGossip := m.RunsGossip() || m.Restored()
		inCluster := m.Status == view.StatusAlive || m.Status == view.StatusFailed
		switch {
		case answered && !a.Undos:
			s.earlier = append(s.earlier, m.Name)
		case !answered && mayRunGossip && inCluster:
			s.unknown = append(s.unknown, m.Name)
		}
	}
	slices.Sort(s.earlier)
	slices.Sort(s.unknown)
	return s
}

// admit returns an error unless the releases that are kept for undos may grow to need bytes.
//
// Versions up to 0.6.0 have the lower limit earlierUndoBytes. To exceed it for the first time, all
// members must answer that they are upgraded. After that, a host that is down must not stop deploys.
func (s undoSpace) admit(need int, req *Request) error {
	refuse := func(limit int, remedy string) error {
		return fmt.Errorf("there is no room for an undo: "+
			"the present and previous releases of all services would exceed %d MiB; %s", limit>>20, remedy)
	}

	raised := s.used > earlierUndoBytes // all members had the higher limit at some time
	switch {
	case need > max(maxUndoBytes, s.used): // starts on several agents at once can exceed the limit
		return refuse(maxUndoBytes, shrinkUndos)
	case need <= earlierUndoBytes:
		// This fits the limit of each version.
	case len(s.earlier) > 0 && !raised:
		return refuse(earlierUndoBytes, s.upgrade())
	case len(s.earlier) > 0 && !req.overrides(force.UndoSpace):
		// A member with the lower limit has appeared since.
		return refuse(earlierUndoBytes, s.upgrade()+", or use -force")
	case len(s.unknown) > 0 && !raised:
		return refuse(earlierUndoBytes,
			"more requires gossip 0.7.0 on all members, and there is no answer from "+phrase.Some(s.unknown)+
				"; start the agent there, or use 'gossip force-leave' for a host that is gone")
	}
	return nil
}

func (s undoSpace) upgrade() string {
	return fmt.Sprintf("for %d MiB, upgrade %s to gossip 0.7.0", maxUndoBytes>>20, phrase.Some(s.earlier))
}

func nearly(used, limit int) bool { return 100*int64(used) >= undoWarnPercent*int64(limit) }

// examine returns a warning if the undos approach the limit that is in force.
func (s undoSpace) examine() []api.Finding {
	limit := maxUndoBytes
	remedy := shrinkUndos
	result := "above that, deploys with files are refused"
	if len(s.earlier) > 0 {
		limit = earlierUndoBytes
		remedy = s.upgrade()
		if s.used > limit {
			result = "a rollout that starts on an earlier version of gossip deletes the oldest"
		}
	}

	if !nearly(s.used, limit) {
		return nil
	}
	return []api.Finding{{
		Check:  "undos",
		Level:  api.LevelWarn,
		Code:   codes.UndoSpace,
		Remedy: remedy,
		Text: fmt.Sprintf("the releases that undos need take %.1f of %d MiB in the cluster; %s",
			float64(s.used)/(1<<20), limit>>20, result),
	}}
}

// ExamineUndos returns a warning if the space for undos is nearly used up. A nil Manager has none.
func (m *Manager) ExamineUndos(ctx context.Context) []api.Finding {
	if m == nil {
		return nil
	}
	records, _ := m.loadOwn()
	used := records.undoBytes(m.store, "")
	snap := m.cfg.View.Load()
	if !nearly(used, earlierUndoBytes) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // silent members must not delay 'gossip status'
	defer cancel()
	agents := newQuorum(snap, math.MaxInt).live
	answers := m.askAll(ctx, agents, question{}, nil)
	return newUndoSpace(used, snap.Members, answers).examine()
}
