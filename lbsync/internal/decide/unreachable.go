package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/probe"
)

// This file stands in for HAProxy's health check in nginx. A guard holds the last server of a failed
// member, because only its agent may be down. Once its host is silent too, the hold saves no request,
// and whatever host gets its address later would get the requests. A refusal shows that the host lives.
// Its program may only restart, and without its agent nothing would bring the server back.

const (
	// These two are the defaults of HAProxy's check, "inter" and "fall".
	heldProbeInterval = 2 * time.Second
	heldProbeFailures = 3
	// minProbing is the time that these failures take. Failures from before a hold do not shorten it.
	minProbing = (heldProbeFailures - 1) * heldProbeInterval
	// isolatedWait is how long a silent server stays while the agent is isolated. The network of this
	// host is then the likely cause, and a held server works again before its member has rejoined.
	isolatedWait = 30 * time.Second
)

// heldPort is the state of a held server whose port is probed. The zero value means that it is not.
type heldPort struct {
	probed time.Time // since when
	// down is when the failures reached their limit. It stays, because a later answer can come from
	// another host.
	down time.Time
}

// observe takes the present result for the port.
func (h *heldPort) observe(at time.Time, port probe.Result) {
	if h.down.IsZero() && port.Failures >= heldProbeFailures && at.Sub(h.probed) >= minProbing {
		h.down = at
	}
}

// unreachable reports whether the guards should stop holding the server.
func (h *heldPort) unreachable(at time.Time, isolated bool) bool {
	if h.down.IsZero() {
		return false
	}
	return !isolated || at.Sub(h.down) >= isolatedWait
}

// unreachable returns the held servers that count as down.
func (s *service) unreachable(at time.Time, view View) (names []string) {
	for name, i := range s.instances {
		if !i.port.probed.IsZero() {
			i.port.observe(at, view.port(i.Server.AddrPort()))
		}
		if i.host.gossip.IsValid() {
			i.host.observe(at, view, i.Server.AddrPort())
		}
		if i.isUnreachable(at, view) {
			names = append(names, name)
		}
	}
	return names
}

func (i *tracked) isUnreachable(at time.Time, view View) bool {
	return i.port.unreachable(at, view.Isolated) || i.host.down(at)
}

// probeHeld returns the probes for the servers that removeDown would remove if they were down, but that
// no load balancer checks. An unreachable one stays among them while its removal is pending.
func (s *service) probeHeld(at time.Time, view View, held []guard.Held) (probes []Probe) {
	if s.cfg.Spec.Ring && !s.cfg.HTTPUpstream {
		return nil // a removal would move keys
	}

	facts := view.Facts[s.cfg.Name]
	for _, name := range slices.Sorted(maps.Keys(s.instances)) {
		i := s.instances[name]
		byLimit := func(h guard.Held) bool { return h.Name == name && HeldByLimit(h) }
		unchecked := i.Traffic() && i.gone() && !facts.Servers[name].HealthKnown
		probed := unchecked && (slices.ContainsFunc(held, byLimit) || i.isUnreachable(at, view))
		switch {
		case !probed:
			i.port = heldPort{}
			i.host = heldHost{}
		case s.cfg.HTTPUpstream:
			i.port.probed = Earlier(i.port.probed, at)
			probes = append(probes, Probe{i.Server.AddrPort(), heldProbeInterval})
		case i.Ask == instance.Withdrew:
			i.host = heldHost{} // its member is alive
		default:
			probes = append(probes, i.host.probes(view, i.Server)...)
		}
	}
	return probes
}

// nextUnreachable returns when the wait of a held server ends without a new result; zero means never.
func (s *service) nextUnreachable(at time.Time) (next time.Time) {
	for _, i := range s.instances {
		ends := []time.Time{i.port.probed.Add(minProbing), i.port.down.Add(isolatedWait), i.host.silent.Add(maxHostSilence)}
		for _, end := range ends {
			if end.After(at) {
				next = Earlier(next, end)
			}
		}
	}
	return next
}
