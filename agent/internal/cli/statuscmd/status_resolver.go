package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/dns/dnspath"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
)

// resolverTime limits examineResolver, whose servers are on this host.
const resolverTime = time.Second

// examineResolver reports a fault if systemd-resolved forwards a zone to an address at which it is not
// served, as after a change of dns_addr that the resolver could not follow. Another address alone is no
// problem: it may be that of 'gossip dns serve'. The agent must be that of this host.
func examineResolver(ctx context.Context, agent agentstatus.Status) []api.Finding {
	unit, _ := setup.ReadForwarder()
	return examineLink(ctx, agent, unit)
}

// examineLink is examineResolver with the unit of -dns, which is the zero value if there is none.
func examineLink(ctx context.Context, agent agentstatus.Status, unit setup.Forwarder) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, resolverTime)
	defer cancel()

	own := agent.DNS.Addr
	ownZone := strings.ToLower(strings.TrimSuffix(agent.DNS.Zone, "."))
	zone := cmp.Or(unit.Zone, ownZone)
	link := dnssnippet.Link(zone)
	servers := dnspath.LinkServers(ctx, link)
	works := func(server string) bool {
		return (server == own && zone == ownZone) || dnspath.HasZone(ctx, server, zone)
	}
	if len(servers) == 0 || slices.ContainsFunc(servers, works) {
		return nil
	}

	cause := fmt.Sprintf("the resolver asks %s, but the agent listens on %s", strings.Join(servers, " and "), own)
	var remedy string
	switch {
	case own == "":
		cause = "the agent serves no DNS"
		remedy = "set dns_addr to a free loopback address, and restart the agent"
	case zone != ownZone:
		cause = "the agent has the zone " + ownZone + ", which the resolver does not forward"
		remedy = "repeat your `gossip init` or `gossip join` command with -dns"
	case slices.Contains(servers, unit.Addr.String()):
		remedy = "run `" + suggest.Command("gossip dns follow") + "`"
	default: // a unit or a drop-in of the operator has the address
		remedy = "run `sudo resolvectl dns " + link + " " + own + "`, and change the address in the unit that sets it"
	}
	return []api.Finding{{
		Check:  "resolver",
		Level:  api.LevelFault,
		Code:   codes.ResolverMisconfigured,
		Text:   "names in " + zone + " fail, because " + cause,
		Remedy: remedy,
	}}
}
