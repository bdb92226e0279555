package doctor

import (
	"fmt"
	"net/netip"

	"github.com/gossip/gossip/agent/api"
)

// Seed is an address of a seed at which an agent answers that is no member.
type Seed struct {
	Addr       netip.AddrPort
	Refusal    string // why it refuses this agent
	Apart      bool   // it has members that this agent lacks
	OtherStore bool   // it is not joined, because it now shares other entries with other hosts
}

func (s Seed) finding() api.Finding {
	f := api.Finding{Check: checkSeeds, Level: api.LevelFault}
	switch {
	case s.Refusal != "":
		f.Text = fmt.Sprintf("the seed %s refuses this agent: %s", s.Addr, s.Refusal)
		f.Remedy = "give both agents the same cluster name and key, and restart the one that you have changed; " +
			"if the seed belongs to another cluster, remove it from -join and -retry-join"
	case s.OtherStore:
		f.Text = fmt.Sprintf("the seed %s is not joined, because it now shares another store with other hosts", s.Addr)
		f.Remedy = fmt.Sprintf("if it has moved to another cluster, remove it from -join and -retry-join; otherwise run `gossip join %s`", s.Addr)
	default:
		f.Text = fmt.Sprintf("the seed %s answers, but is not a member yet, so the cluster is split", s.Addr)
		f.Remedy = fmt.Sprintf("wait for retry_interval, or run `gossip join %s`", s.Addr)
	}
	return f
}

func (l *Local) refusedPeer() api.Finding {
	return api.Finding{
		Check: checkSeeds, Level: api.LevelWarn,
		Text:   fmt.Sprintf("this agent has refused %s in the last minutes, because the cluster names or keys differ", l.RefusedPeer),
		Remedy: "if both belong to one cluster, give them the same name and keyring, and restart the one that you have changed",
	}
}
