package proctree

import (
	"context"
	"errors"
	"os"
	"time"
)

// exitPoll is the time between two looks at a process that has no pidfd, as before Linux 5.3.
const exitPoll = 100 * time.Millisecond

// Handle waits for the end of a process that need not be a child of this program.
type Handle struct {
	identity string
	pidfd    *os.File // nil if the system has given none
}

// Open returns the handle of a running process, or an error of Confirm. Call Wait, which releases it.
func Open(identity string) (*Handle, error) {
	// Confirm comes second. If the process still has its PID then, the pidfd is not that of another.
	h := &Handle{identity: identity, pidfd: openPidfd(pidOf(identity))}
	if err := Confirm(identity); err != nil {
		h.release()
		return nil, err
	}
	return h, nil
}

// Wait reports whether the process has ended before ctx.
func (h *Handle) Wait(ctx context.Context) (ended bool) {
	defer h.release()
	if h.pidfd != nil {
		stop := context.AfterFunc(ctx, h.release) // interrupts the wait
		defer stop()
		if err := awaitPidfd(h.pidfd); err == nil {
			return true
		}
	}

	tick := time.NewTicker(exitPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		if err := Confirm(h.identity); errors.Is(err, ErrEnded) || errors.Is(err, ErrHidden) {
			return true
		}
	}
}

func (h *Handle) release() {
	if h.pidfd != nil {
		_ = h.pidfd.Close()
	}
}
