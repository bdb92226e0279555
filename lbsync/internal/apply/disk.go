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

// OnSlowDisk sets a function that a pass calls regularly while it waits for a slow disk. f runs on
// the goroutine of the pass. waited is how long the pass has waited for the disk in total.
func (t *Updater) OnSlowDisk(f func(waited time.Duration, update RuntimeUpdate)) { t.slowDisk = f }

// onDisk runs op, which reads or writes files. Once the pass has waited diskPatience in total,
// onDisk calls the function of OnSlowDisk every diskPoll. That runs beside op, so op must not use
// the adapter.
func (p *pass) onDisk(op func() error) error {
	if p.updater.slowDisk == nil {
		return op()
	}

	start := time.Now()
	done := make(chan error, 1)
	go func() { done <- op() }()

	pause := max(diskPatience-p.waited, diskPoll)
	for {
		select {
		case err := <-done:
			p.waited += time.Since(start)
			return err
		case <-time.After(pause):
			p.updater.slowDisk(p.waited+time.Since(start), p.aheadOfFile)
			pause = diskPoll
		}
	}
}

// aheadOfFile keeps the servers up to date while the pass p is stuck on a slow disk. It applies the
// newest pools through the Runtime API, before any file has them. It does nothing if a configured
// check could still reject the file, or if a reload may be required: the new file differs from the
// loaded one in more than its servers, or the loaded one is unknown.
func (p *pass) aheadOfFile(ctx context.Context, pools adapter.Pools) (Result, error) {
	t := p.updater
	hasChecks := func(f config.File) bool { return len(f.Check)+len(f.Installed) > 0 }
	if !t.adapter.Traits().Runtime || t.runningStructure == "" || slices.ContainsFunc(t.cfg.Files, hasChecks) {
		return Result{}, nil
	}
	rendered, err := t.adapter.Render(pools)
	if err != nil {
		return Result{}, err
	}
	if hashText(rendered.Structure) != t.runningStructure {
		return Result{}, nil
	}

	ahead := &pass{updater: t, pools: pools}
	ahead.readBalancer(ctx)
	if ahead.readErr != nil {
		return Result{}, ahead.readErr
	}
	_, err = ahead.applyPlans(ctx)

	// The waiting pass still writes the older servers into the file. It takes over the newer pools,
	// so that it does not revert them at runtime.
	p.pools = pools
	p.result.Commands = append(p.result.Commands, ahead.result.Commands...)
	if ahead.readErr == nil && ahead.actual.Instance == p.actual.Instance {
		p.actual = ahead.actual
		p.result.Actual = ahead.actual
	}
	return ahead.result, err
}
