package doctor

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Seed is an address of a seed at which an agent answers that is no member.
type Seed struct {
	Addr       netip.AddrPort
	Refusal    string // why it refuses this agent
	Apart      bool   // it has members that this agent lacks
	OtherStore bool   // it is not joined, because it now shares other entries with other hosts
}

// seeds returns the findings about the seeds of this agent, and about a peer that it has refused.
func (l *Local) seeds() (found []api.Finding) {
	if l.RefusedPeer != "" {
		found = append(found, l.refusedPeer())
	}

	if len(l.Seeds) == 0 {
		return append(found, l.deadSeeds()...)
	}

	// The seeds in l.Seeds answer, but refuse this agent or have other members. That is always a
	// fault, and is reported instead of any dead seeds.
	for _, s := range l.Seeds {
		found = append(found, s.finding(l))
	}
	return found
}

// deadSeeds returns a finding if some seeds have never answered, or if all seeds have stopped. Its
// level depends on how much this agent needs its seeds.
func (l *Local) deadSeeds() (found []api.Finding) {
	level := api.LevelWarn
	switch {
	case l.Distrust != "" && len(l.SilentSeeds) > 0:
		level = api.LevelFault // the agent does not trust its member list, so it needs its seeds
	case l.Distrust == "" && l.Unready == "" && l.Alive > 1:
		level = api.LevelOK // the agent is ready in a cluster, so it needs no seed
	}

	switch {
	case len(l.SilentSeeds) > 0:
		found = append(found, api.Finding{
			Check: checkSeeds,
			Level: level,
			Code:  codes.SeedsSilent,
			Text: "no answer since the start from " + strings.Join(l.SilentSeeds, ", ") +
				"; if a cluster runs there, this agent is apart from it and lacks its members and entries",
			Remedy: l.silentSeedsRemedy(),
		})
	case l.SeedsGone:
		found = append(found, api.Finding{
			Check: checkSeeds,
			Level: level,
			Code:  codes.SeedsGone,
			Text:  "no seed of this agent runs any more, so new hosts with the same seeds cannot join",
			Remedy: "run `" + suggest.Command("gossip invite") +
				"`, and use the new invitation for new hosts" +
				l.remedy("", "; on this host, list live members in retry_join"),
		})
	}
	return found
}

// silentSeedsRemedy returns the advice for seeds that have not answered since the start.
func (l *Local) silentSeedsRemedy() string {
	remedy := l.remedy(
		"check those hosts and the firewall; "+
			"if they no longer exist, run `"+suggest.Command("gossip invite")+"` on a member, and `"+
			suggest.Command("gossip join")+"` on this host",
		"check those hosts and the firewall, then run `"+suggest.Command("gossip join")+"`; "+
			"if they no longer exist, list live members in retry_join",
	)

	// A new host does not get this advice, because it would found a second cluster.
	newHost := l.Unfounded != ""
	if l.Distrust != "" && l.Invited && !newHost {
		remedy += "; if this is the last host, run `" +
			suggest.Command("gossip cluster found -force") + "`"
	}
	return remedy
}

// finding explains why a seed that answers is not a member. l is the state of this agent.
func (s Seed) finding(l *Local) api.Finding {
	f := api.Finding{Check: checkSeeds, Level: api.LevelFault, Code: codes.SeedApart}
	switch {
	case s.Refusal != "":
		f.Code = codes.SeedRefuses
		f.Text = fmt.Sprintf("the seed %s refuses this agent: %s", s.Addr, s.Refusal)
		f.Remedy = l.remedy(inviteAgain+"; if the seed belongs to another cluster, "+otherSeeds,
			"give both agents the same cluster name and key, and restart the one that you have changed; "+
				"if the seed belongs to another cluster, remove it from -join and -retry-join")
	case s.OtherStore:
		f.Text = fmt.Sprintf("the seed %s is not joined, because it now shares another store with other hosts", s.Addr)
		f.Remedy = fmt.Sprintf("if it has moved to another cluster, %s; otherwise run `%s`",
			l.remedy(otherSeeds, "remove it from -join and -retry-join"),
			suggest.Command("gossip join -force", s.Addr.String()))
	default:
		f.Text = fmt.Sprintf("the seed %s answers, but is not a member yet, so the cluster is split", s.Addr)
		f.Remedy = fmt.Sprintf("wait for retry_interval, or run `%s`",
			suggest.Command("gossip join", s.Addr.String()))
	}
	return f
}

func (l *Local) refusedPeer() api.Finding {
	return api.Finding{
		Check: checkSeeds,
		Level: api.LevelWarn,
		Code:  codes.PeerRefused,
		Text: fmt.Sprintf("this agent has refused %s in the last minutes, because the cluster names or keys differ",
			l.RefusedPeer),
		Remedy: l.remedy(inviteAgain,
			"if both belong to one cluster, give them the same name and keyring, and restart the one that you have changed"),
	}
}

// Remedies for an invited agent.
var (
	inviteAgain = "if both belong to one cluster, run `" +
		suggest.Command("gossip invite") + "` on a member that has the entries, " +
		"and `" + suggest.Command("gossip join -move") + "` on the host that is outside"
	otherSeeds = "run `" + suggest.Command("gossip join") +
		"` on this host with an invitation, and name live members with -seed"
)

// remedy returns the advice that fits this agent. Its cluster name, key and seeds come either from
// an invitation or from its settings.
func (l *Local) remedy(byInvitation, bySettings string) string {
	if l.Invited {
		return byInvitation
	}
	return bySettings
}
