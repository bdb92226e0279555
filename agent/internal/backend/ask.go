package backend

import (
	"context"
	"sync"
	"time"
)

const (
	// The pause between two requests to a member doubles from firstPause to maxPause.
	firstPause, maxPause = 10 * time.Millisecond, 500 * time.Millisecond
	answerWait           = 500 * time.Millisecond // for one answer by UDP
)

// askUntilDone asks all members at the same time, and each again until it is done or ctx ends.
func askUntilDone[M any](ctx context.Context, members []*M, ask func(*M) (done bool)) (undone []*M) {
	done := make([]bool, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			repeat(ctx, func() bool {
				done[i] = ask(m)
				return done[i]
			})
		})
	}
	asking.Wait()
	for i, m := range members {
		if !done[i] {
			undone = append(undone, m)
		}
	}
	return undone
}

func pointers[T any](list []T) []*T {
	out := make([]*T, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}

// repeat calls try until it returns true or ctx ends, with growing pauses.
func repeat(ctx context.Context, try func() (final bool)) {
	for pause := firstPause; !try(); pause = min(2*pause, maxPause) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}
