package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// endpoint returns the server of an instance. It applies the endpoint block and the drains of
// operators to the instance, so that they count in the decision about traffic.
func endpoint(spec Spec, m api.Member, i service.Instance) (s Server, err error) {
	s.Server = pool.Server{Name: serverName(m, i), Member: m.Name, Site: m.Site, Port: i.Port}
	if err := checkName(s.Name); err != nil {
		return s, err
	}
	if err := checkMember(m); err != nil {
		return s, err
	}

	if s.Addr, err = serverAddress(spec, m, i); err != nil {
		return s, err
	}
	if err := checkAddr(s.Addr, spec.AllowLoopback); err != nil {
		return s, err
	}

	if text, tagged := m.Tags[spec.PortTag]; tagged && spec.PortTag != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return s, fmt.Errorf("tag %s=%q is not a port from 1 to 65535", spec.PortTag, text)
		}
		s.Port = uint16(port)
	}
	s.Port = cmp.Or(s.Port, spec.Port)
	if s.Port == 0 {
		return s, fmt.Errorf("it publishes no port for %s, and endpoint.port is not set", spec.Name)
	}

	if text, tagged := m.Tags[spec.WeightTag]; tagged && spec.WeightTag != "" {
		weight, err := strconv.ParseUint(text, 10, 16)
		if err != nil || weight > pool.MaxWeight {
			return s, fmt.Errorf("tag %s=%q is not a weight from 0 to %d", spec.WeightTag, text, pool.MaxWeight)
		}
		i.Weight = uint16(weight)
	}

	for key, value := range spec.DrainTags {
		if got, ok := m.Tags[key]; ok && got == value {
			// The tag drains it, whether or not an update or a shutdown does.
			i.Drain = true
			i.Updating = false
			i.ShuttingDown = false
		}
	}
	// The drain of a shutdown stays. It announces the failure of the member, so that no guard holds
	// the removals when many caches are scaled in.
	if spec.IgnoreDrains && !i.ShuttingDown {
		i.Drain = false
		i.Updating = false
	}
	i.Drain = i.Drain || spec.Drains(s.Server)

	s.decision.Candidate = service.Candidate{Node: m.Node(), Instance: i}
	s.Tags = safeTags(m.Tags)
	s.Meta = safeTags(i.Meta)
	// Only templates read these tags, and a target with routes has none. Each claim would copy and save
	// the tags of all other claims of the instance.
	if spec.Route == "" {
		s.ServiceTags = slices.DeleteFunc(slices.Clone(i.Tags), func(tag string) bool { return !safeText(tag) })
	}
	return s, nil
}

// Drains reports whether an operator drains the server.
func (spec Spec) Drains(s pool.Server) bool { return spec.Drained[s.Name] || spec.Drained[s.Member] }

// serverAddress returns where the requests of an instance go: to the address in address_tag, or
// else to that of the instance, or else to that of its member. A host name gives its first resolved
// address.
func serverAddress(spec Spec, m api.Member, i service.Instance) (netip.Addr, error) {
	if text, tagged := m.Tags[spec.AddressTag]; tagged && spec.AddressTag != "" {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return addr, fmt.Errorf("tag %s=%q is not an IP address", spec.AddressTag, text)
		}
		return addr.Unmap(), nil
	}

	if i.Address == "" {
		if addr := address(m); addr.IsValid() {
			return addr, nil
		}
		return netip.Addr{}, fmt.Errorf("its address has %d bytes", len(m.Addr))
	}

	for _, text := range append([]string{i.Address}, i.Resolved...) {
		if addr, err := netip.ParseAddr(text); err == nil {
			return addr.Unmap(), nil
		}
	}
	return netip.Addr{}, fmt.Errorf("no IP address is known for its host name %q", i.Address)
}
