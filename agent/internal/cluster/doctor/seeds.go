package doctor

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// Seed is an address of a seed at which an agent answers that is no member.
type Seed struct {
	Addr       netip.AddrPort
	Refusal    string // why it refuses this agent
	Apart      bool   // it has members that this agent lacks
	OtherStore bool   // it is not joined, because it now shares other entries with other hosts
}

// seeds returns the findings about the seeds of this agent. While it is ready in a cluster, it needs none.
// So a dead one is only a note. One that refuses the agent stays a fault: it runs, but apart.
func (l *Local) seeds() (found []api.Finding) {
	if l.RefusedPeer != "" {
		found = append(found, l.refusedPeer())
	}
	lost := api.LevelWarn
	if l.Alive > 1 && l.Distrust == "" && l.Unready == "" {
		lost = api.LevelOK
	}
	for _, s := range l.Seeds {
		found = append(found, s.finding(l))
	}
	switch {
	case len(l.Seeds) > 0:
	case len(l.SilentSeeds) > 0:
		last := ""
		if l.Distrust != "" { // the agent gives no answers without them
			lost = api.LevelFault
		}
		if l.Distrust != "" && l.Invited && l.Unfounded == "" { // a new host would found a second cluster
			last = "; if this is the last host, run `gossip cluster found -force`"
		}
		found = append(found, api.Finding{
			Check: checkSeeds,
			Level: lost,
			Code:  codes.SeedsSilent,
			Text: "no answer since the start from " + strings.Join(l.SilentSeeds, ", ") +
				"; if a cluster runs there, this agent is apart from it and lacks its members and entries",
			Remedy: l.remedy("check those hosts and the firewall; if they no longer exist, run `gossip invite` on a member, and `gossip join` on this host",
				"check those hosts and the firewall, then run `gossip join`; if they no longer exist, list live members in retry_join") + last,
		})
	case l.SeedsGone:
		found = append(found, api.Finding{
			Check:  checkSeeds,
			Level:  lost,
			Code:   codes.SeedsGone,
			Text:   "no seed of this agent runs any more, so new hosts with the same seeds cannot join",
			Remedy: "run `gossip invite`, and use the new invitation for new hosts" + l.remedy("", "; on this host, list live members in retry_join"),
		})
	}
	return found
}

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
		f.Remedy = fmt.Sprintf("if it has moved to another cluster, %s; otherwise run `gossip join %s`",
			l.remedy(otherSeeds, "remove it from -join and -retry-join"), s.Addr)
	default:
		f.Text = fmt.Sprintf("the seed %s answers, but is not a member yet, so the cluster is split", s.Addr)
		f.Remedy = fmt.Sprintf("wait for retry_interval, or run `gossip join %s`", s.Addr)
	}
	return f
}

func (l *Local) refusedPeer() api.Finding {
	return api.Finding{
		Check:  checkSeeds,
		Level:  api.LevelWarn,
		Code:   codes.PeerRefused,
		Text:   fmt.Sprintf("this agent has refused %s in the last minutes, because the cluster names or keys differ", l.RefusedPeer),
		Remedy: l.remedy(inviteAgain, "if both belong to one cluster, give them the same name and keyring, and restart the one that you have changed"),
	}
}

// Remedies for an invited agent.
const (
	inviteAgain = "if both belong to one cluster, run `gossip invite` on a member that has the entries, and `gossip join -move` on the host that is outside"
	otherSeeds  = "run `gossip join` on this host with an invitation, and name live members with -seed"
)

// remedy chooses a text by the source of the name, the key and the seeds of this agent.
func (l *Local) remedy(byInvitation, bySettings string) string {
	if l.Invited {
		return byInvitation
	}
	return bySettings
}
