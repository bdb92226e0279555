package config

import (
	"slices"
	"strings"
)

// Standalone reports whether the gossip command has neither a key nor a setting that concerns other
// hosts. Any host could join such an agent and run its handlers, so it gossips only on loopback,
// unless it remembers a member on another host.
//
// It is false for an embedded agent, whose program may have set Bind to its default on purpose.
func Standalone(c Config) bool { return c.standalone }

func (c *Config) hasKey() bool { return c.EncryptKey != "" || c.KeyringFile != "" || Invited(*c) }

// expectsOtherHosts reports whether the settings choose an address, look for members, or serve other
// hosts. Those would otherwise get 127.0.0.1 as the address of this agent's services.
func (c *Config) expectsOtherHosts() bool {
	choosesAddress := c.bindGiven || c.Advertise != "" || c.Interface != ""
	looksForMembers := len(c.StartJoin)+len(c.RetryJoin) > 0 || c.Discover != ""
	if choosesAddress || looksForMembers || c.Replication.UpdateServer != "" {
		return true
	}

	listeners := append(SplitDNSAddr(c.DNSAddr), c.DNS.TLSAddr, c.RPCAddr, c.RPCTLSAddr, c.HTTPAddr, c.HTTPSAddr)
	return slices.ContainsFunc(listeners, func(addr string) bool {
		return mayBeOpenToNetwork(addr) && !strings.HasPrefix(addr, "localhost:")
	})
}
