package desired

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// noPort stands for the port of a container that has none.
const noPort = "0"

func (c *Container) usesHostNetwork() bool { return c.HostConfig.NetworkMode == "host" }

// published returns the published ports of the container, such as "8080/tcp". Docker forgets the
// bindings at the exit, so it also uses the settings. labelled are the ports that labels name.
func (c *Container) published(labelled []string) map[string]bool {
	ports := map[string]bool{}
	if c.usesHostNetwork() {
		for _, port := range labelled {
			ports[port+"/tcp"] = true
		}
		return ports
	}

	for port, bindings := range c.NetworkSettings.Ports {
		if len(bindings) > 0 {
			ports[port] = true
		}
	}
	for port := range c.HostConfig.PortBindings {
		if !strings.Contains(port, "/") { // clients of the API may leave out the protocol
			port += "/tcp"
		}
		ports[port] = true
	}
	if c.HostConfig.PublishAllPorts {
		for port := range c.Config.ExposedPorts {
			ports[port] = true
		}
	}
	return ports
}

// candidates returns the sorted TCP ports that may get an instance. A port that only a label names gets
// one too, which shows that mistake.
func candidates(published map[string]bool, labelled []string) []string {
	ports := slices.Clone(labelled)
	for key := range published {
		if port, isTCP := strings.CutSuffix(key, "/tcp"); isTCP {
			ports = append(ports, port)
		}
	}
	if len(ports) == 0 {
		return []string{noPort}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// endpoint returns where clients reach a TCP port of the running container.
func (c *Container) endpoint(port string, member netip.Addr) (netip.AddrPort, error) {
	bindings := c.NetworkSettings.Ports[port+"/tcp"]
	switch {
	case port == noPort && c.usesHostNetwork():
		return netip.AddrPort{}, fmt.Errorf("with host networking, a label must name the port, as in %s8080_NAME", labelPrefix)
	case port == noPort:
		return netip.AddrPort{}, errors.New("the container publishes no TCP port; add -p, or ports in Compose")
	case c.usesHostNetwork():
		bindings = []Binding{{HostPort: port}}
	case len(bindings) == 0:
		return netip.AddrPort{}, fmt.Errorf("the container does not publish its TCP port %s; "+
			"a label must name the port inside the container", port)
	}

	var usable []netip.AddrPort
	for _, b := range bindings {
		number, err := strconv.ParseUint(b.HostPort, 10, 16)
		if err != nil || number == 0 {
			return netip.AddrPort{}, fmt.Errorf("%q is not a port from 1 to 65535", b.HostPort)
		}
		addr, err := netip.ParseAddr(b.HostIP)
		addr = addr.Unmap()
		switch {
		case err != nil, addr.IsUnspecified() && addr.Is4() == member.Is4(): // Podman has "" for all addresses
			addr = member
		case addr.IsUnspecified():
			continue // the member has no address of that family
		}
		usable = append(usable, netip.AddrPortFrom(addr, uint16(number)))
	}
	if len(usable) == 0 {
		return netip.AddrPort{}, fmt.Errorf("the port %s is not published for the IP version of this member, %s", port, member)
	}

	// Docker's order may change, and the choice must not.
	return slices.MinFunc(usable, func(a, b netip.AddrPort) int {
		return cmp.Or(distance(a.Addr(), member)-distance(b.Addr(), member), a.Compare(b))
	}), nil
}

// hasFixedPort reports whether the user has chosen the host's port, and not Docker.
func (c *Container) hasFixedPort(port string, bound uint16) bool {
	asked := slices.Concat(c.HostConfig.PortBindings[port+"/tcp"], c.HostConfig.PortBindings[port])
	return c.usesHostNetwork() || slices.ContainsFunc(asked, func(b Binding) bool { return b.HostPort == fmt.Sprint(bound) })
}

// distance is lower for an address that more callers of the member can reach.
func distance(addr, member netip.Addr) int {
	switch {
	case addr == member:
		return 0
	case addr.IsLoopback():
		return 3
	case addr.Is4() != member.Is4():
		return 2
	}
	return 1
}
