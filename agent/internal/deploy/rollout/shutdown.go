package rollout

import (
	"context"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
)

// This file prepares for a reboot or a power-off. The drain is in update/shutdown_drain.go.

// PreStop prepares for the shutdown of the host, whose services stop before the agent does. Until the
// agent ends, this member takes no step and judges no check. Other agents get the rollouts that it drives.
func (m *Manager) PreStop(ctx context.Context) {
	// Wake all goroutines that wait for records, so that they see the flag.
	m.mu.Lock()
	m.stopping.Store(true)
	close(m.changed)
	close(m.ownChanged)
	m.changed = make(chan struct{})
	m.ownChanged = make(chan struct{})
	m.mu.Unlock()

	records, _ := m.load()
	for _, r := range records.all(m.store) {
		if m.canHandOver(r) {
			m.handOver(ctx, r.Plan)
		}
	}
}

// canHandOver excludes a paused rollout: a new order may end the pause, and a resume takes over anyway.
func (m *Manager) canHandOver(r decide.Rollout) bool {
	return r.Driver() == m.cfg.Self && active(r) && r.Paused("") == ""
}

// handOver makes another agent the driver, if one answers that its host does not shut down.
func (m *Manager) handOver(ctx context.Context, plan *decide.Plan) {
	successor := ""
	candidates := peers(m.cfg.View.Load(), sampleSize)
	m.askAll(ctx, candidates, question{Key: plan.Key, ID: plan.ID}, func(answers map[string]answer) bool {
		for name, a := range answers {
			if a.Stays {
				successor = name
			}
		}
		return successor != ""
	})

	// The answers took time, so check the rollout again.
	records, _ := m.load()
	r := records.rollout(plan, m.store)
	if successor == "" || !m.canHandOver(r) {
		return
	}

	r.Order.Driver = successor
	if err := m.write(partKey(plan.ID, partOrder), r.Order); err != nil {
		m.cfg.Log.Error("cannot hand over a rollout", "key", plan.Key, "err", err)
		return
	}
	m.cfg.Log.Info("another agent takes over as coordinator of a rollout, because this host is shutting down", "key", plan.Key, "driver", successor)
}

// suspend ends the work of this member, and returns when the agent ends. It keeps its drain.
func (w *member) suspend() {
	w.stopWork()
	w.report.Stopped = true
	w.send()
	<-w.life.Done()
}
