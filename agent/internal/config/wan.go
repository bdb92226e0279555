package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// taggedAddresses returns the node's tagged_addresses, without empty ones. Those for other sites
// may be templates, and must be IP addresses. advertise_addr_wan replaces the one named "wan".
func (c Config) taggedAddresses() (map[string]service.TaggedAddress, error) {
	tagged := map[string]service.TaggedAddress{}
	for _, name := range slices.Sorted(maps.Keys(c.TaggedAddresses)) {
		text := c.TaggedAddresses[name]
		forOtherSites := name == "wan" || name == "wan_ipv4" || name == "wan_ipv6"
		if text != "" && forOtherSites {
			var err error
			if text, err = wanAddress("tagged_addresses."+name, text); err != nil {
				return nil, err
			}
		}
		if text != "" {
			tagged[name] = service.TaggedAddress{Address: text}
		}
	}

	if c.AdvertiseWAN != "" {
		text, err := wanAddress("advertise_addr_wan", c.AdvertiseWAN)
		if err != nil {
			return nil, err
		}
		tagged["wan"] = service.TaggedAddress{Address: text}
	}

	// The limits are those for the tagged addresses of a service, so validate them as part of one.
	placeholder := definition.Service{
		ID:              "node",
		Name:            "node",
		TaggedAddresses: tagged,
		Weights:         definition.Weights{Passing: 1},
	}
	return tagged, placeholder.Validate()
}

// wanAddress expands the value of a setting, and checks that it is an IP address for other sites.
func wanAddress(key, value string) (string, error) {
	text, err := expandTemplate(value)
	if err != nil {
		return "", fmt.Errorf("invalid %s: %w", key, err)
	}

	ip, err := netip.ParseAddr(strings.Trim(text, "[]"))
	ip = ip.Unmap()
	switch {
	case err != nil:
		return "", fmt.Errorf("invalid %s: %q must be one IP address without a port, "+
			"or a template such as '{{ GetPublicIP }}'", key, text)
	case !ip.IsGlobalUnicast() && !ip.IsLoopback(), ip.Zone() != "":
		return "", fmt.Errorf("invalid %s: other sites cannot reach %s", key, ip)
	case strings.HasSuffix(key, "_ipv4") && !ip.Is4(), strings.HasSuffix(key, "_ipv6") && !ip.Is6():
		return "", fmt.Errorf("invalid %s: %s is of the other address family", key, ip)
	}
	return ip.String(), nil
}

// asTaggedAddress adapts the value of one of Consul's keys for tagged_addresses.
func asTaggedAddress(name string) func(any) (any, bool) {
	return func(v any) (any, bool) {
		_, ok := v.(string)
		return map[string]any{name: v}, ok
	}
}
