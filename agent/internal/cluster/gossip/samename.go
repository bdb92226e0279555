package gossip

import (
	"encoding/binary"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// sameNameFilter removes the gossip from probes and acknowledgements for another agent with this
// agent's name. That gossip announces this agent, and Serf starts a vote for each announcement. The
// probe follows the join at once, so both votes can get the same Lamport time. Serf then drops the
// answers to the first vote, and exits although it owns the name.
type sameNameFilter struct {
	memberlist.Transport
	g *Gossip
}

var _ memberlist.NodeAwareTransport = sameNameFilter{}

// WriteToAddress sends a packet of memberlist.
func (f sameNameFilter) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	if to.Name == f.g.cfg.Name {
		plain, _ := f.g.filter.ciphertext.plaintext(packet[len(f.g.labelHead):])
		if first, ok := firstPart(plain); ok {
			packet = f.g.seal(first)
		}
	}
	return f.WriteTo(packet, to.Addr)
}

// DialAddressTimeout connects to a peer.
func (f sameNameFilter) DialAddressTimeout(to memberlist.Address, d time.Duration) (net.Conn, error) {
	return f.DialTimeout(to.Addr, d)
}

// firstPart returns the first part of a compound message that this agent has encoded.
func firstPart(msg []byte) ([]byte, bool) {
	if len(msg) >= crcOverhead && msg[0] == crcMessage {
		msg = msg[crcOverhead:]
	}
	if len(msg) <= compoundHead || msg[0] != compoundMessage {
		return nil, false
	}
	parts := msg[compoundHead+2*int(msg[1]):]
	return parts[:binary.BigEndian.Uint16(msg[compoundHead:])], true
}
