package config

import (
	"fmt"
	"net/netip"
)

// unusedLANAddresses returns a warning for each tagged address with which Consul would answer in DNS.
// Here, an instance has only one address in its site, so clients of the other family would get no record.
func (c *Config) unusedLANAddresses() (warnings []string) {
	for _, s := range c.Services {
		for _, name := range []string{"lan_ipv4", "lan_ipv6"} {
			tagged := s.TaggedAddresses[name].Address
			if tagged == "" || tagged == s.Address {
				continue
			}
			warnings = append(warnings, fmt.Sprintf("Warning: DNS does not use the tagged address %s of the service %q; "+
				"to get a record for it, define a second instance with another id and address = %q", name, s.ID, tagged))
		}
	}

	// The lan_ipv4 of a host usually repeats the address that its agent advertises.
	if tagged := c.TaggedAddresses["lan_ipv6"]; tagged != "" && !c.advertises(tagged) {
		warnings = append(warnings, fmt.Sprintf("Warning: DNS does not use the tagged address lan_ipv6 of this host; "+
			"to get a record for a service, define a second instance with another id and address = %q", tagged))
	}
	return warnings
}

// advertises reports whether advertise names an address, in any notation, and with or without a port.
func (c *Config) advertises(address string) bool {
	host, _, _ := SplitHostPort(c.Advertise, DefaultBindPort) // Addresses reports a mistake
	advertised, _ := netip.ParseAddr(host)
	ip, err := netip.ParseAddr(address)
	return address == c.Advertise || (err == nil && ip == advertised)
}
