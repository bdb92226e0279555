package node

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/system/selfcheck"
)

// startWatchdog begins to check that no part of the agent hangs. It is the last step of Start,
// because the start itself may take any time. began is when Start was called.
func (a *Agent) startWatchdog(began time.Time) {
	// Pass is the probe of a part: the call returns unless the part is blocked.
	parts := []selfcheck.Part{
		{Name: "store", Pass: a.kv.Pass},
		{Name: "view", Pass: a.View().Pass},
		{Name: "catalog", Pass: a.catalog.Pass},
		{Name: "registry", Pass: a.services.Pass},
		{Name: "core", Pass: a.cluster.Pass},
	}
	if a.dns != nil {
		parts = append(parts, selfcheck.Part{Name: "DNS zone", Pass: a.dns.Pass})
	}

	a.watchdog.Start(a.life, selfcheck.Config{
		Parts:    parts,
		Progress: map[string]func() uint64{"core": a.cluster.Steps},
		Began:    began,
		Save:     a.saveHang,
		Feed:     a.host.Feed,
		Exit:     a.host.Exit,
	})
}

// saveHang saves the stacks of a hanging agent in the data directory, if any, and logs the hang.
func (a *Agent) saveHang(hang error) {
	defer a.log.Error(hang.Error()) // last, because the log may be what blocks
	if a.dataDir == "" {
		return
	}
	if err := selfcheck.SaveStacks(a.dataDir, hang); err != nil {
		a.log.Error("cannot save the stacks", "err", err)
	}
}

// recordCrashes makes a crash save its stacks in the data directory. It does nothing if the agent is
// only a part of its process.
func (a *Agent) recordCrashes() {
	if !a.host.OwnsProcess || a.dataDir == "" {
		return
	}
	stop, err := selfcheck.RecordCrashes(a.dataDir)
	if err != nil {
		a.log.Warn("the stacks of a crash would only be printed, not saved", "err", err)
		return
	}
	a.life.OnStop("file for crashes", func(context.Context) error { return stop() })
}
