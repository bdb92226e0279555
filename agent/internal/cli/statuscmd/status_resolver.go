package statuscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/dns/dnspath"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// resolverTime limits examineResolver, whose servers are on this host.
const resolverTime = time.Second

// examineResolver warns if the resolver that -dns has set up asks an address at which the zone is not
// served, as after a change of dns_addr. Another address alone is no problem: it may be that of
// 'gossip dns serve'. The agent must be that of this host.
func examineResolver(ctx context.Context, agent agentstatus.Status) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, resolverTime)
	defer cancel()

	own := agent.DNS.Addr
	zone := agent.DNS.Zone
	servers := dnspath.LinkServers(ctx, dnssnippet.Link(zone))
	works := func(server string) bool { return server == own || dnspath.HasZone(ctx, server, zone) }
	if len(servers) == 0 || slices.ContainsFunc(servers, works) {
		return nil
	}

	return []api.Finding{{
		Check: "resolver",
		Level: api.LevelWarn,
		Code:  codes.ResolverMisconfigured,
		Text: fmt.Sprintf("names in %s fail, because the resolver asks %s, but the agent listens on %s",
			strings.TrimSuffix(zone, "."), strings.Join(servers, " and "), own),
		Remedy: "repeat your `gossip init` or `gossip join` command with -dns",
	}}
}
