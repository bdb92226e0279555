package provider

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// This file decides whether changed peers of gossip_join need a join. A planned join makes the
// members unknown, and so replaces each event that has them in its triggers.

// membersKey is where the private state has the addresses of the alive members at the last refresh.
// Terraform plans again during the apply, and that plan must not differ, so it cannot ask the agent.
const membersKey = "members"

// saveMembers saves the addresses as peers name them: with the port, and without the default port.
func saveMembers(ctx context.Context, private privateState, view membership.View, diags *diag.Diagnostics) {
	self, _ := view.Member(view.Observer)
	var addresses []string
	for _, m := range aliveMembers(view) {
		addresses = append(addresses, m.Endpoint.String())
		if m.Endpoint.Port() == self.Endpoint.Port() {
			addresses = append(addresses, m.Endpoint.Addr().String())
		}
	}
	data, _ := json.Marshal(addresses) // strings always encode
	diags.Append(private.SetKey(ctx, membersKey, data)...)
}

func loadMembers(ctx context.Context, private privateState, diags *diag.Diagnostics) (addresses []string) {
	data, d := private.GetKey(ctx, membersKey)
	diags.Append(d...)
	if json.Unmarshal(data, &addresses) != nil {
		return nil
	}
	return addresses
}

// addsOnlyMembers reports whether the planned peers in m need no new join: each was a peer in the
// state already, or is in members, the addresses of the alive members. There must also be at least
// min_contacted peers.
func (m *joinModel) addsOnlyMembers(state *joinModel, members []string) bool {
	peers := m.Peers.Elements()
	if m.Peers.IsUnknown() || int64(len(peers)) < m.MinContacted.ValueInt64() {
		return false
	}

	for _, element := range peers {
		if element.IsNull() || slices.ContainsFunc(state.Peers.Elements(), element.Equal) {
			continue
		}

		// Compare the address in its canonical form, in which members has it.
		text, _ := element.(types.String)
		peer := text.ValueString() // empty if unknown
		if endpoint, err := netip.ParseAddrPort(peer); err == nil {
			peer = endpoint.String()
		} else if ip, err := netip.ParseAddr(peer); err == nil {
			peer = ip.String()
		}
		if !slices.Contains(members, peer) {
			return false
		}
	}
	return true
}
