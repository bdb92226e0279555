package reconcile

import (
	"context"
	"time"

	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// endBypassLimit limits the delay of a stop by endBypass.
const endBypassLimit = 3 * time.Second

// endBypass gives bypassed servers their weights back after ctx has ended, because nothing would
// notice their return. It reloads nothing: nginx uses a bypassed server if the others fail.
func (w *worker) endBypass(ctx context.Context) {
	onHold := !w.loop.heldUntil(w.ID()).IsZero()
	if ctx.Err() == nil || !w.bypasses || !w.Traits().Runtime || onHold {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endBypassLimit)
	defer cancel()

	input, _ := w.nextInput()
	pools := input.pools()
	for name, set := range pools.Services {
		set.Bypassed = nil
		pools.Services[name] = set
	}
	noReload := func(context.Context, apply.Need) (func(error), error) {
		return nil, &reload.WaitError{Why: "the next start of gossip-lbsync"}
	}
	if _, err := w.Apply(ctx, pools, noReload); err != nil {
		w.log.Error("cannot end a bypass; its servers get no new clients until the next start", "error", err)
	}
}

// bypasses reports whether some server is bypassed.
func (o desiredState) bypasses() bool {
	for _, e := range o.sets {
		if len(e.set.Bypassed) > 0 {
			return true
		}
	}
	return false
}
