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
	to    string    // the member that gets the answer
	id    uint64    // the ID of that member's request
	until time.Time // after this, the record may be dropped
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
		packet := wire.Answer{From: p.cfg.Self}
		p.recordSend(name, p.net.Send(m.Addr, name, packet.Encode(0)))
	}
}

// relay forwards the request inside req to another gossip agent, as a request of this agent. It
// refuses chains of relays.
func (p *Peer) relay(req request) {
	inner, err := wire.DecodeRequest(req.Body)
	to := inner.From // in the inner request, From names the final receiver
	m, ok := p.cfg.Find(to)
	validReceiver := ok && m.GossipAgent && to != p.cfg.Self
	if err != nil || !validReceiver || inner.Kind == kindRelay {
		p.count("refused")
		return
	}

	inner.ID = newID()
	inner.From = p.cfg.Self
	// No answer is longer than its request. Give the forwarded request the length of the original, so
	// that its answer can be passed back.
	msg := inner.Encode(req.length)
	if len(msg) > req.length {
		p.count("dropped")
		return
	}

	origin := relayed{to: req.From, id: req.ID, until: time.Now().Add(relayWait)}
	if recorded := p.expect(inner.ID, origin); !recorded {
		p.count("dropped")
		return
	}
	p.recordSend(to, p.net.Send(m.Addr, to, msg))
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
			p.recordSend(r.to, p.net.Send(m.Addr, r.to, a.Encode(0)))
		}
	})
	return true
}
