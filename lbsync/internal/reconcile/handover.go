package reconcile

import (
	"slices"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// This file lets the loop of a new configuration start while passes of the old loop still run. A pass
// that has replaced its files must complete, and can wait long for its program. Only that target waits
// for it.

// Handover has the workers of earlier loops that may still run a pass. The zero value has none.
type Handover struct{ workers []endingWorker }

type endingWorker struct {
	target config.Target
	ended  <-chan struct{}
}

func (e endingWorker) hasEnded() bool {
	select {
	case <-e.ended:
		return true
	default:
		return false
	}
}

// touches reports whether a pass of the worker can change the files or the record of a target.
func (e endingWorker) touches(target config.Target) bool {
	sharesFile := slices.ContainsFunc(e.target.Files, func(own config.File) bool {
		return slices.ContainsFunc(target.Files, func(other config.File) bool { return other.Dest == own.Dest })
	})
	return sharesFile || e.target.ID() == target.ID()
}

// HandOver waits until Run, whose context must have ended, has saved the state. The next loop needs
// the result in its options.
func (l *Loop) HandOver() Handover {
	<-l.saved
	workers := slices.DeleteFunc(slices.Clone(l.earlier.workers), endingWorker.hasEnded)
	for _, w := range l.workers {
		workers = append(workers, endingWorker{w.Config(), w.ended})
	}
	return Handover{workers}
}

// ForgetMetrics drops the metrics of the services and targets that the next loop lacks.
func (l *Loop) ForgetMetrics(next *Loop) {
	before, after := l.Config(), next.Config()
	for _, old := range before.Services {
		if !slices.ContainsFunc(after.Services, func(s config.Service) bool { return s.Name == old.Name }) {
			l.metrics.Forget("service", old.Name)
		}
	}
	for _, old := range before.Targets {
		if !slices.ContainsFunc(after.Targets, func(t config.Target) bool { return t.ID() == old.ID() }) {
			l.metrics.Forget("target", old.ID())
		}
	}
}

// awaitEarlierPasses returns when no earlier loop updates the target of this worker any more.
func (w *worker) awaitEarlierPasses() {
	for _, earlier := range w.loop.earlier.workers {
		if earlier.touches(w.Config()) && !earlier.hasEnded() {
			w.set(func(s *TargetStatus) { s.Waits = "its update with the earlier configuration still runs" })
			<-earlier.ended
		}
	}
}
