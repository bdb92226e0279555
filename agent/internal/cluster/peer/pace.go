package peer

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"
)

// A member drops requests above memberRate. The requests of Call and AskLarge stay below that, so
// that none is dropped, and those of Ask, which detect crashes, need not wait. One question can
// take several requests, and a dropped one by TCP costs 5 s.
const (
	callRate  = memberRate - 20
	callBurst = memberBurst - 50
)

// limits has a rate limit for each member. It requires Peer.mu.
type limits map[string]*rate.Limiter

// of returns the limit of a member, which it creates with these values.
func (l limits) of(member string, perSecond rate.Limit, burst int) *rate.Limiter {
	if l[member] == nil {
		if len(l) >= maxAskers {
			clear(l)
		}
		l[member] = rate.NewLimiter(perSecond, burst)
	}
	return l[member]
}

// awaitTurn waits until a further request to a member is within callRate.
func (p *Peer) awaitTurn(ctx context.Context, member string) error {
	p.mu.Lock()
	turn := p.callLimits.of(member, callRate, callBurst).Reserve()
	p.mu.Unlock()
	if turn.Delay() == 0 {
		return nil
	}

	select {
	case <-time.After(turn.Delay()):
		return nil
	case <-ctx.Done():
		turn.Cancel()
		return fmt.Errorf("%w: %w", ErrNoAnswer, ctx.Err())
	case <-p.stop:
		return ErrStopped
	}
}
