package decide

import (
	"net/netip"
	"time"

	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file ends the hold of a server that nothing else checks, as in a template. Otherwise the server
// of a dead host would stay for ever, and the next owner of its address would get the requests.
//
// The port of the service alone proves nothing, because it may use UDP, or be closed to this host. So
// the gossip port of its member must be silent, too. A host whose agent is stopped refuses that one.

// maxHostSilence outlasts a reboot.
const maxHostSilence = 5 * time.Minute

// heldHost is the state of a held server whose host is probed. The zero value means that it is not.
type heldHost struct {
	gossip netip.AddrPort // of its member; it stays if the agent forgets the member
	silent time.Time      // since when both ports are silent; zero if they are not
}

// observe takes the present results. While the agent is isolated, this host is the likely cause of a
// silence, so that time does not count.
func (h *heldHost) observe(at time.Time, view View, port netip.AddrPort) {
	if !view.Isolated && view.port(h.gossip).Silent() && view.port(port).Silent() {
		h.silent = Earlier(h.silent, at)
	} else {
		h.silent = time.Time{}
	}
}

// down reports whether the guards should stop holding the server.
func (h *heldHost) down(at time.Time) bool {
	return !h.silent.IsZero() && at.Sub(h.silent) >= maxHostSilence
}

// probes returns the probes for a held server. It leaves the port of the service alone while the host
// answers, because some databases block a client whose connections send nothing.
func (h *heldHost) probes(view View, srv pool.Server) []Probe {
	if addr := view.index.GossipAddress(srv); addr.IsValid() {
		h.gossip = addr
	}
	if !h.gossip.IsValid() {
		return nil
	}

	probes := []Probe{{h.gossip, silenceInterval}}
	if view.port(h.gossip).Silent() {
		probes = append(probes, Probe{srv.AddrPort(), silenceInterval})
	}
	return probes
}
