package entries

import (
	"context"
	"sync"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// A member drops the requests of this agent above 200 a second (package peer). The questions that
// clients cause stay below that, so that comparisons and the detection of crashes still get answers.
const (
	questionRate  = 150
	questionBurst = 100
	// maxLimited is the number of members with a limit in memory.
	maxLimited = 1024
)

// questionLimits has the rate limit of each member. Safe for concurrent use.
type questionLimits struct {
	mu     sync.Mutex
	limits map[string]*rate.Limiter
}

func (q *questionLimits) of(member string) *rate.Limiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.limits[member] == nil {
		if len(q.limits) == 0 || len(q.limits) >= maxLimited {
			q.limits = map[string]*rate.Limiter{}
		}
		q.limits[member] = rate.NewLimiter(questionRate, questionBurst)
	}
	return q.limits[member]
}

// askForClients is connection.askIn at a limited rate.
func (rep *Replicator) askForClients(ctx context.Context, member, id string) kv.Ask {
	ask := rep.connect(ctx, member).askIn(id)
	return func(question []byte) ([]byte, error) {
		if err := rep.questions.of(member).Wait(ctx); err != nil {
			return nil, err
		}
		return ask(question)
	}
}
