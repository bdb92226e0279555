package gossip

import (
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// refusalMemory covers several attempts of an agent that has lost this one as its seed.
const refusalMemory = 2 * time.Minute

// refusals has the last connection that this agent refused for its cluster name or key. Only those
// that begin like a join count: scanners and HTTP clients also have no name and no key.
type refusals struct{ last atomic.Pointer[refusal] }

type refusal struct {
	host string
	at   time.Time
}

func (r *refusals) note(addr string) {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		r.last.Store(&refusal{host, time.Now()})
	}
}

// noteMessage records a refusal if a log message of memberlist is about a peer with another key.
// memberlist reports that in no other way.
func (r *refusals) noteMessage(text string) {
	reason, from, _ := strings.Cut(text, " from=")
	aboutEncryption := strings.HasPrefix(reason, "failed to receive: ") && strings.Contains(reason, "crypt")
	plaintext := strings.HasSuffix(reason, "is not encrypted") // labelFilter records those that are joins
	if aboutEncryption && !plaintext {
		r.note(from)
	}
}

// RefusedPeer returns the host of an agent that this one has recently refused for its name or key, or "".
func (g *Gossip) RefusedPeer() string {
	if r := g.filter.refusals.last.Load(); r != nil && time.Since(r.at) < refusalMemory {
		return r.host
	}
	return ""
}
