package peer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/wire"
)

// streamPeriod is how long requests to a member skip UDP after it has answered by TCP only.
const streamPeriod = 10 * time.Second

// Call sends a request by UDP, and by TCP if the request or its answer is too long, or if no answer
// arrives. Wait, Tries and Length of o apply to UDP. A member that is silent on both takes three
// times as long as the attempts by UDP. The errors are those of Ask.
func (p *Peer) Call(ctx context.Context, name string, kind uint8, body []byte, o Options) (Reply, error) {
	silent := p.needsStream(name)
	if !silent && len(body)+wire.PeerOverhead+len(p.cfg.Self) <= MaxPacket {
		o.grow = true
		r, err := p.Ask(ctx, name, kind, body, o)
		silent = errors.Is(err, ErrNoAnswer)
		if !silent && !errors.Is(err, ErrTooLong) || ctx.Err() != nil {
			return r, err
		}
	}
	// Most silent members are dead. A short request finds that out without the long wait that a large
	// answer needs.
	if silent && !p.AnswersStream(ctx, name, 2*o.patience()) {
		p.setNeedsStream(name, time.Time{})
		return Reply{}, ErrNoAnswer
	}
	if silent && !p.needsStream(name) {
		p.setNeedsStream(name, time.Now().Add(streamPeriod))
	}
	r, err := p.AskLarge(ctx, name, kind, body)
	r.NoUDP = silent
	return r, err
}

// patience is how long all attempts take together.
func (o Options) patience() time.Duration {
	return cmp.Or(o.Wait, defaultWait) * (1<<cmp.Or(o.Tries, defaultTry) - 1)
}

// AnswersStream reports whether a member answers by TCP within a time.
func (p *Peer) AnswersStream(ctx context.Context, name string, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, p.stretched(limit))
	defer cancel()
	r, err := p.Ask(ctx, name, kindToken, nil, Options{Tries: 1, Wait: limit, ByStream: true, AnswerByStream: true})
	return err == nil || Predates(r, err)
}

func (p *Peer) needsStream(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.noUDP[name])
}

func (p *Peer) setNeedsStream(name string, until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.noUDP) >= maxAskers {
		clear(p.noUDP)
	}
	p.noUDP[name] = until
}
