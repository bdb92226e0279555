package dnspath

import (
	"context"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// service is a service whose answers do not fit into one packet.
type service struct {
	name    string
	query   string // name of its SRV records
	members int
}

const (
	// maxServices is the maximum number of services to test.
	maxServices = 1000
	// packetSize fits into one packet on all networks.
	packetSize = 1232
)

// checkLargestService finds the largest service, and tests whether its answer arrives over UDP: HAProxy
// uses TCP only if configured.
func (c *check) checkLargestService(ctx context.Context) {
	list, err := c.cfg.Ask(ctx, dnsclient.Question{
		Server: c.cfg.Server,
		Name:   "_services._dns-sd._udp." + c.cfg.Zone,
		Type:   "PTR",
	})
	if err != nil {
		return // no finding: an earlier check has shown that the agent answers
	}

	// Only services that do not fit into one packet matter. Count their members over TCP.
	for _, r := range list.Records[:min(len(list.Records), maxServices)] {
		q := dnsclient.Question{Server: c.cfg.Server, Name: r.Data, Type: "SRV", UDPSize: packetSize}
		if a, err := c.cfg.Ask(ctx, q); err != nil || !a.Truncated {
			continue
		}
		q.UDPSize = 0
		q.TCP = true
		if a, err := c.cfg.Ask(ctx, q); err == nil && len(a.Records) > c.largest.members {
			label, _, _ := strings.Cut(r.Data, ".")
			c.largest = service{name: strings.TrimPrefix(label, "_"), query: r.Data, members: len(a.Records)}
		}
	}
	if c.largest.members == 0 {
		return
	}

	// Ask for the largest one as HAProxy does with the configuration of 'gossip dns snippet'.
	const overTCP = "let HAProxy use TCP: 'nameserver agent1 tcp@ADDRESS:PORT' and 'accepted_payload_size 65535'"
	a, err := c.cfg.Ask(ctx, dnsclient.Question{
		Server:  c.cfg.Server,
		Name:    c.largest.query,
		Type:    "SRV",
		UDPSize: dnssnippet.HAProxyPayload,
	})
	switch {
	case err != nil:
		c.add(agentCheck, api.LevelWarn, codes.AnswerTooLarge, overTCP+", or set dns_udp_size = 1232 on the agents",
			"the network between this host and %s loses long UDP answers, "+
				"such as the one for the service %s with %d members: %v",
			c.cfg.Server, c.largest.name, c.largest.members, cause(err))
	case a.Truncated:
		c.add(agentCheck, api.LevelWarn, codes.AnswerTooLarge,
			"if HAProxy finds its servers by DNS, "+overTCP+", or set dns_udp_size = 65535 on the agents",
			"a UDP answer of %s has room for %d of the %d members of the service %s",
			c.cfg.Server, len(a.Records), c.largest.members, c.largest.name)
	}
}

// findsLargest tests whether a resolver accepts the answer about the largest service. Resolvers
// limit the number of records. If it returns false, it has added a fault.
func (c *check) findsLargest(ctx context.Context, server string) bool {
	if c.largest.members == 0 {
		return true
	}
	a, err := c.cfg.Ask(ctx, dnsclient.Question{Server: server, Name: c.largest.query, Type: "SRV", Recursive: true})
	if err == nil && a.Rcode == "NOERROR" && len(a.Records) > 0 {
		return true
	}

	result := a.Rcode + because(a)
	if err != nil {
		result = cause(err).Error()
	}
	c.add(resolverCheck, api.LevelFault, codes.AnswerTooLarge,
		"set dns_answers to 100 or less on the agents, or raise the resolver's limit (BIND: max-records-per-type)",
		"%s leads to the agent, but finds nothing for the largest service, %s with %d members (%s)",
		server, c.largest.name, c.largest.members, result)
	return false
}
