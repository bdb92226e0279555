package apply

import (
	"context"
	"errors"
	"fmt"
)

// withoutFile implements the deprecated setting without_file: it changes the servers at runtime
// although the file could not be written. It does not reload, which would load the old file. The
// pass fails in any case.
func (p *pass) withoutFile(ctx context.Context, permission Permission, failure error) error {
	var failed *Error
	unwritable := errors.As(failure, &failed) && (failed.Stage == StageWrite || failed.Stage == StageState) &&
		!errors.Is(failure, errForeign)
	h := p.updater.cfg.HAProxy
	enabled := h != nil && h.Runtime.WithoutFile
	if !enabled || !unwritable {
		return failure
	}

	// Change nothing if the caller only asked for the files, has given up, or needs a reload.
	if permission == nil || ctx.Err() != nil || !p.serversOnly() {
		return failure
	}

	plan, err := p.applyPlans(ctx)
	if err == nil && plan.Reload != "" {
		err = fmt.Errorf("a reload is required because %s; it waits for the file", plan.Reload)
	}
	if err != nil {
		return errors.Join(failure, p.updater.fail(StageRuntime, err))
	}
	return fmt.Errorf("%w; the servers were changed at runtime only (without_file)", failure)
}
