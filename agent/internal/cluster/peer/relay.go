package peer

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/wire"
)

// A member can relay a request to another member, and the answer back. That shows whether a member
// is alive that this agent cannot reach directly.

// kindRelay is the kind of a relayed request. The body is the original request, with the name of
// its receiver in From.
const kindRelay = 255

const (
	maxRelayed = 64 // relayed requests without an answer
	relayWait  = 3 * time.Second
)

// relayed is the origin of a relayed request.
type relayed struct {
	to    string
	id    uint64
	until time.Time
}

// WrongMemberError means that another agent answered at the member's address.
type WrongMemberError struct{ Asked, Answered string }

func (e *WrongMemberError) Error() string {
	return fmt.Sprintf("%s answers at the address of %s", e.Answered, e.Asked)
}

// SendTest sends a member a packet that it ignores. The member's statistics show whether it
// arrived.
func (p *Peer) SendTest(name string) {
	if m, ok := p.cfg.Find(name); ok && m.GossipAgent {
		greeting := wire.Answer{From: p.cfg.Self}
		p.sent(name, p.net.Send(m.Addr, name, greeting.Encode(0)))
	}
}

// relay forwards a request to another member.
func (p *Peer) relay(req request) {
	inner, err := wire.DecodeRequest(req.Body)
	to := inner.From
	m, ok := p.cfg.Find(to)
	if err != nil || !ok || !m.GossipAgent || to == p.cfg.Self || inner.Kind == kindRelay {
		p.count("refused")
		return
	}
	inner.ID = newID()
	inner.From = p.cfg.Self
	// The answer must not be longer than the original request, so its length limits this one too.
	msg := inner.Encode(req.length)
	if len(msg) > req.length || !p.expect(inner.ID, relayed{req.From, req.ID, time.Now().Add(relayWait)}) {
		p.count("dropped")
		return
	}
	p.sent(to, p.net.Send(m.Addr, to, msg))
}

// expect records the origin of a relayed request. It returns false if there are too many.
func (p *Peer) expect(id uint64, r relayed) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.relayed) >= maxRelayed {
		for id, old := range p.relayed {
			if time.Now().After(old.until) {
				delete(p.relayed, id)
			}
		}
	}
	if len(p.relayed) >= maxRelayed {
		return false
	}
	p.relayed[id] = r
	return true
}

// relayAnswer forwards the answer to a relayed request. It returns false if the answer is for this
// agent.
func (p *Peer) relayAnswer(a answer) bool {
	p.mu.Lock()
	r, ok := p.relayed[a.ID]
	delete(p.relayed, a.ID)
	p.mu.Unlock()
	if !ok {
		return false
	}
	p.spawn(func() {
		if m, ok := p.cfg.Find(r.to); ok {
			a.ID = r.id
			p.sent(r.to, p.net.Send(m.Addr, r.to, a.Encode(0)))
		}
	})
	return true
}
