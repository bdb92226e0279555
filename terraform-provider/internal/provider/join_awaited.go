package provider

import (
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// This file decides which peers a join waits for. A machine that Terraform has just created may still
// boot, and nothing else would ever join it. An earlier peer returns by itself, and must not stop the
// apply while it is down.

// awaitedPeers returns the peers that must answer before the join succeeds. Only config shows
// whether min_contacted is set. before is the state, which is empty for a new resource.
func (r *joinResource) awaitedPeers(ctx context.Context, plan, config, before *joinModel) ([]string, error) {
	switch {
	case plan.RequireAll.ValueBool():
		return elements(plan.Peers), nil
	case !plan.RequireAll.IsNull(), !config.MinContacted.IsNull():
		return nil, nil
	}

	view, err := r.agent.View(ctx)
	return plan.newMachines(before, view), err
}

// newMachines returns the peers that the state lacks, and those whose machines the triggers show as
// rebuilt.
func (m *joinModel) newMachines(before *joinModel, view membership.View) []string {
	peers := elements(m.Peers)
	earlier := elements(before.Peers)
	machines := slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return slices.Contains(earlier, peer) })
	grows := len(machines) > 0

	triggers, _ := mapElements(m.Triggers)
	earlierTriggers, _ := mapElements(before.Triggers)
	for name, value := range triggers {
		old, existed := earlierTriggers[name]
		if existed && old == value {
			continue
		}

		named := slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return !hasNodeName(peer, name, view) })
		switch {
		case len(named) > 0:
			machines = append(machines, named...)
		case !existed && grows:
			// The trigger belongs to one of the new peers.
		default:
			return peers // any machine may have been rebuilt
		}
	}
	return machines
}

// hasNodeName reports whether a peer has this node name: as its prefix, or as the member at its IP address.
func hasNodeName(peer, name string, view membership.View) bool {
	if prefix, _, named := strings.Cut(peer, "/"); named {
		return prefix == name
	}
	hasIP := view.PeerStatus(peer) != membership.PeerUnidentified
	return hasIP && view.PeerStatus(name+"/"+peer) != membership.PeerUnlisted
}
