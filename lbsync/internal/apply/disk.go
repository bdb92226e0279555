package apply

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
)

const (
	// diskPatience is how long a pass waits for the disk before servers may change ahead of the file.
	diskPatience = time.Second
	diskPoll     = 100 * time.Millisecond
)

// RuntimeUpdate changes the servers of the running load balancer, and no file. It does nothing if
// that is not safe.
type RuntimeUpdate func(context.Context, adapter.Pools) (Result, error)

// OnSlowDisk sets a function that a pass calls regularly, on its own goroutine, while it waits for a
// slow disk. waited is the sum for the pass.
func (t *Updater) OnSlowDisk(f func(waited time.Duration, update RuntimeUpdate)) { t.slowDisk = f }

// onDisk reads or writes files with op, which must not use the adapter.
func (p *pass) onDisk(op func() error) error {
	if p.t.slowDisk == nil {
		return op()
	}
	start := time.Now()
	done := make(chan error, 1)
	go func() { done <- op() }()
	for pause := diskPatience - p.waited; ; pause = 0 {
		select {
		case err := <-done:
			p.waited += time.Since(start)
			return err
		case <-time.After(max(pause, diskPoll)):
			p.t.slowDisk(p.waited+time.Since(start), p.aheadOfFile)
		}
	}
}

// aheadOfFile is a RuntimeUpdate. The rest of the pass keeps its servers, although it writes older ones.
func (p *pass) aheadOfFile(ctx context.Context, pools adapter.Pools) (Result, error) {
	t := p.t
	mayRefuse := func(f config.File) bool { return len(f.Check)+len(f.Installed) > 0 }
	if !t.adapter.Traits().Runtime || t.running == "" || slices.ContainsFunc(t.cfg.Files, mayRefuse) {
		return Result{}, nil
	}
	if rendered, err := t.adapter.Render(pools); err != nil || hashText(rendered.Structure) != t.running {
		return Result{}, err
	}
	ahead := &pass{t: t, pools: pools}
	ahead.look(ctx)
	if ahead.readErr != nil {
		return Result{}, ahead.readErr
	}
	_, err := ahead.applyPlans(ctx)
	p.pools = pools
	p.res.Commands = append(p.res.Commands, ahead.res.Commands...)
	if ahead.readErr == nil && ahead.actual.Instance == p.actual.Instance {
		p.actual, p.res.Actual = ahead.actual, ahead.actual
	}
	return ahead.res, err
}
