package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
	"github.com/gossip/gossip/agent/x/invitation"
)

// This file creates invitations. agent/internal/setup/join.go refuses one whose key has been
// replaced.

// invitedSeeds is the number of addresses in an invitation, so that it outlives a host or two.
const invitedSeeds = 3

// Invite returns an invitation with the ID of a store and the primary gossip key. If no seeds are
// given, it chooses some that are alive.
func (c *Cluster) Invite(store string, seeds []string) (invitation.Invitation, error) {
	if c.keyring == nil {
		return invitation.Invitation{}, errors.New(
			"the cluster is not encrypted, and an invitation needs a key; see docs/reference/agent/encryption.md")
	}
	if c.cfg.AcceptsPlaintext() {
		return invitation.Invitation{}, fmt.Errorf(`encrypt_mode is %q; invitations need "require"`, c.cfg.EncryptMode)
	}
	// A seed refuses this agent, so its key may be wrong. If the agent is ready nevertheless, it is
	// the seed that has the wrong key.
	if c.Search().Outsider() && !c.view.Roster().Confidence.Synced {
		return invitation.Invitation{}, errors.New("this agent cannot invite: " + ready.Refused)
	}

	for _, text := range seeds {
		if _, err := config.ParseSeed(text, config.DefaultBindPort); err != nil {
			return invitation.Invitation{}, fmt.Errorf("seed %q: %w", config.SeedLabel(text), err)
		}
	}
	if len(seeds) == 0 {
		seeds = c.seeds.forInvitation()
	}
	return invitation.Invitation{Cluster: c.cfg.Cluster, Key: c.keyring.Primary(), Store: store, Seeds: seeds}, nil
}

// forInvitation returns the seeds for an invitation: up to invitedSeeds configured DNS names that
// lead to live members, and then up to invitedSeeds addresses of live gossip agents. Seeds that are
// commands are left out, because other hosts may lack them.
func (s *seeds) forInvitation() (list []string) {
	snap := s.view.Roster()
	live := liveAddrs(snap)

	// Choose the DNS names that other hosts can use too, and note the addresses of all seeds.
	configured := map[string]bool{}
	for _, text := range s.all {
		parsed, _ := config.ParseSeed(text, 0)
		for _, addr := range s.lastAddrs(text) {
			configured[addr.String()] = true
			remoteHostName := parsed.Host != "" && !isLiteral(text) && !addr.Addr().IsLoopback()
			portable := parsed.SRV != "" || remoteHostName
			if portable && live[addr] && !slices.Contains(list, text) && len(list) < invitedSeeds {
				list = append(list, text)
			}
		}
	}

	return append(list, addressesForInvitation(snap, configured)...)
}

// addressesForInvitation returns up to invitedSeeds addresses of live gossip agents. It prefers
// those that are configured as seeds, and then the address of this agent.
func addressesForInvitation(snap *view.Snapshot, configured map[string]bool) (list []string) {
	rank := func(m *view.Member) int {
		switch {
		case configured[m.AddrPort().String()]:
			return 0
		case m.Name == snap.Local:
			return 1
		}
		return 2
	}
	var members []*view.Member
	for _, m := range snap.Members {
		if m.Status == view.StatusAlive && m.RunsGossip() {
			members = append(members, m)
		}
	}
	slices.SortStableFunc(members, func(a, b *view.Member) int { return rank(a) - rank(b) })
	for _, m := range members[:min(len(members), invitedSeeds)] {
		list = append(list, m.AddrPort().String())
	}
	return list
}
