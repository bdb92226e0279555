package promises

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/invitation"
)

// In an invited fleet, each identity stands for an invitation. All its hosts have one store, so there
// are no conflicts. A host that gets another identity joins with -move.

// enrol runs gossip init or gossip join before a start, if the host needs that. It must precede started.
func (f *fleet) enrol(h *fleetHost, s step) {
	id := h.edited.identity
	inv, exists := f.invitations[id]
	switch isNew := h.starts == 0 || s.has("wiped"); {
	case isNew && !exists && s.has("init"):
		h.edited.seedList, h.edited.seedName = h.bit(), ""
		f.initHost(h.machine, id)
	case isNew || h.edited != h.profile:
		if !exists { // gossip invite -new
			inv = must(invitation.New(id.clusterName(), nil))
			f.invitations[id] = inv
		}
		inv.Seeds = h.edited.seedTexts(h.addr)
		move := !isNew && id != h.identity
		if f.joinHost(h.machine, inv, move); move {
			h.moving, h.held = h.held, newDisk().held
			h.lineages, h.identities, h.founding = nil, nil, founding{}
		}
	}
}

// checkMove checks that the first start after a move has put the old entries into a file.
func (f *fleet) checkMove(h *fleetHost) {
	if h.moving == nil {
		return
	}
	aside := slices.Concat(slices.Collect(maps.Values(f.newFiles(h)))...)
	for r := range h.moving {
		if !r.deleted && !slices.Contains(aside, r) {
			f.fail(h, "entries: lost by a move", "has only %v in its file, but had %v", aside, r)
		}
	}
	h.moving = nil
}

// found runs gossip cluster found, unless a host must have the entries of the cluster.
func (f *fleet) found(h *fleetHost, s step) {
	founded := func(g *fleetHost) bool { return g.identity == h.identity && g.founded == yes }
	if !f.model.invited || h.process == nil || slices.ContainsFunc(f.hosts[:], founded) {
		return
	}
	f.wait(time.Until(f.rewired.Add(spreadBound))) // until then, its seeds may not have answered
	due := f.model.connected() && len(f.seeds(h)) > 0 && !f.isRefused(h) &&
		!slices.ContainsFunc(f.hosts[:], func(g *fleetHost) bool { return len(g.stops) > 0 })
	err := f.callFound(h.machine)
	if f.changed(0); err != nil && due {
		f.fail(h, "founding: refused without a reason", "%v: %v", s, err)
	}
}

// awaitsFounding reports whether h may have reached no host with the entries of its cluster.
func (f *fleet) awaitsFounding(h *fleetHost) bool {
	return f.model.invited && !h.wasReady && !slices.ContainsFunc(f.among(h.saved|h.bit()), func(g *fleetHost) bool { return g.founded == yes })
}

// checkFounding checks that only an operator has founded the cluster of a ready host.
func (f *fleet) checkFounding(h *fleetHost) {
	if !f.model.invited || !h.ready {
		return
	}
	if h.founded == no {
		f.fail(h, "founding: without an operator", "is ready, but has reached no host with the entries")
	}
	h.hasEntries(false)
}
