package dnsbridge

import (
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/descriptors"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Settings returns a Config for the settings of an agent. version is the version of the program.
func Settings(c config.Config, version string) (Config, error) {
	exempt, err := config.ParseNetworks(c.DNS.RateExempt)
	if err != nil {
		return Config{}, err
	}
	recursors, err := config.ParseRecursors(c.DNS.Recursors)
	if err != nil {
		return Config{}, err
	}
	clients, err := config.ParseNetworks(c.DNS.RecursorClients)
	if err != nil {
		return Config{}, err
	}
	reverse, err := c.DNSReverseNetworks()
	if err != nil {
		return Config{}, err
	}

	policies, err := c.DNSServicePolicies()
	if err != nil {
		return Config{}, err
	}
	services := make(map[string]zone.Policy, len(policies))
	for name, p := range policies {
		services[name] = zone.Policy{TTL: p.TTL, Order: orders[p.Order], Answers: p.Answers}
	}

	return Config{
		Zone: zone.Config{
			Origin:      c.DNSZone,
			NodeTTL:     c.DNSNodeTTL,
			ServiceTTL:  c.DNSServiceTTL,
			NegativeTTL: c.DNSNegativeTTL,
			Order:       orders[c.DNSOrder],
			Answers:     c.DNSAnswers,
			Services:    services,
			Reverse:     reverse,
			Alt:         c.DNS.AltZones,
			Datacenter:  c.Datacenter,
		},
		Server: dnsserver.Config{
			Addr:            c.DNSAddr,
			TLSAddr:         c.DNS.TLSAddr,
			TLSCert:         c.DNS.TLSCert,
			TLSKey:          c.DNS.TLSKey,
			UDPSize:         c.DNS.UDPSize,
			MaxTCP:          descriptors.DNS.Cap(c.DNS.MaxConnections),
			MaxTCPPerClient: c.DNS.MaxConnectionsPerClient,
			IdleTimeout:     c.DNS.IdleTimeout,
			Cookies:         dnsserver.CookiePolicy(c.DNS.Cookies),
			ReadFile:        textfile.ReadFile,
			CookieFile:      c.DNS.CookieFile,
			RateLimit:       c.DNS.RateLimit,
			RateSlip:        c.DNS.RateSlip,
			RateExempt:      exempt,
			Recursors:       recursors,
			RecursorClients: clients,
			NSID:            identifier(c.DNS.NSID, c.NodeName),
			NXDomain:        c.DNS.NXDomain,
			Version:         identifier(c.DNS.Version, "gossip "+version),

			NoLoopbackCookies: config.GivenCookies(c) == "",
		},
		Band:        c.DNSNearestBand,
		StaleLimit:  c.DNSStaleLimit,
		SigningKeys: c.DNS.SigningKeys,
		Replication: c.Replication,
	}, nil
}

var orders = map[string]zone.Order{
	config.OrderRandom:  zone.OrderRandom,
	config.OrderStable:  zone.OrderStable,
	config.OrderNearest: zone.OrderNearest,
}

// identifier returns the configured text. If it is config.RealValue, it returns the real value.
func identifier(text, realValue string) string {
	if text == config.RealValue {
		return realValue
	}
	return text
}
