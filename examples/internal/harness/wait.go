package harness

import (
	"context"
	"fmt"
	"time"
)

// WaitLimit ends a single wait. The slowest repair of a member list takes a minute.
const WaitLimit = 2 * time.Minute

// Eventually calls condition until it returns nil, with growing pauses. It returns the last error
// after WaitLimit, when ctx ends, or when one of the required programs has ended.
func Eventually(ctx context.Context, condition func() error, required ...*Process) error {
	const shortest, longest = 20 * time.Millisecond, 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()

	var last error
	for pause := shortest; ; pause = min(pause*5/4, longest) {
		// Note an ended program before the call, but report it only afterwards: what the program
		// wrote just before its end may still meet the condition.
		ended := firstEnded(required)
		err := condition()
		if err == nil {
			return nil
		}

		// After ctx has ended, the error may only say that. An earlier error is more useful.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if ended != nil {
			return fmt.Errorf("%w; %s has ended (%v):\n%s",
				last, ended.Name, ended.cmd.ProcessState, LastLines(ended.Log(), 8))
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting: %w", last)
		case <-time.After(pause):
		}
	}
}

func firstEnded(programs []*Process) *Process {
	for _, p := range programs {
		if !p.Running() {
			return p
		}
	}
	return nil
}
