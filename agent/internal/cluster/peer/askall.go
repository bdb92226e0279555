package peer

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
)

// Survey has the limits of AskAll. The zero value asks each member once.
type Survey struct {
	// Timeout applies to all members together. 0 leaves the limit to the context.
	Timeout time.Duration
	// AtOnce limits the members that are asked at the same time. 0 means as many as a Peer has
	// requests in flight: more would queue in front of comparisons and crash detection.
	AtOnce int
	// Again returns the pause before a member that is not done is asked again. last is the previous
	// pause, or 0, and waited is the time since the survey began. With nil, no member is asked again.
	Again func(last, waited time.Duration) time.Duration
	// Enough is called with the index of each member that is done, one call at a time. If it returns
	// true, the open requests are cancelled, and no further member is asked.
	Enough func(i int) bool
}

// AskAll asks several members in parallel, by calling ask for each. If ask reports that a member is
// not done and s.Again is set, it asks again after a pause. It returns the indexes of the members
// that are still not done at the end.
//
// ask must return when its context ends. Each member gets its first call even if the context has
// already ended, so that ask can record why there is no answer. Only s.Enough can prevent that call.
//
// Calls for the same member do not overlap, and none runs after AskAll. So ask needs no lock to store
// its result at index i.
func AskAll[M any](
	ctx context.Context, members []M, s Survey, ask func(ctx context.Context, i int, member M) (done bool),
) (open []int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Timeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, s.Timeout)
		defer stop()
	}

	start := time.Now()
	done := make([]bool, len(members))
	slots := make(chan struct{}, cmp.Or(s.AtOnce, inFlight))

	// After each member that is done, s.Enough may end the whole survey early.
	var enoughMu sync.Mutex // serializes the calls of s.Enough
	var hasEnough atomic.Bool
	stopIfEnough := func(i int) {
		enoughMu.Lock()
		defer enoughMu.Unlock()
		if !done[i] || s.Enough == nil || hasEnough.Load() {
			return
		}
		if s.Enough(i) {
			hasEnough.Store(true)
			cancel()
		}
	}

	// attempt asks member i once. try counts its attempts from 0. It frees its slot before the pause
	// that follows, so that slow members do not keep the others from being asked.
	attempt := func(i, try int) {
		slots <- struct{}{}
		defer func() { <-slots }()
		if hasEnough.Load() {
			return
		}
		if try > 0 && ctx.Err() != nil {
			return // only the first attempt also runs after the end of ctx
		}
		done[i] = ask(ctx, i, members[i])
		stopIfEnough(i)
	}

	var asking sync.WaitGroup
	for i := range members {
		asking.Go(func() {
			var pause time.Duration
			for try := 0; ; try++ {
				attempt(i, try)
				if done[i] || s.Again == nil {
					return
				}
				pause = s.Again(pause, time.Since(start))
				if err := life.Sleep(ctx, pause); err != nil {
					return
				}
			}
		})
	}
	asking.Wait()

	for i := range members {
		if !done[i] {
			open = append(open, i)
		}
	}
	return open
}

// Unsupported reports whether the error of a request means that the member cannot answer it, however
// often it is asked: it runs Serf, or its version lacks the request.
func Unsupported(err error) bool {
	return errors.Is(err, ErrStock) || errors.Is(err, ErrUnknownKind)
}
