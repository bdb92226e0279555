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

// publishedPorts returns the published ports of the container, such as "8080/tcp". Docker forgets the
// bindings at the exit, so it also uses the settings. labelled are the ports that labels name.
func (c *Container) publishedPorts(labelled []string) map[string]bool {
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

// endpoint is where clients reach a TCP port of a running container.
type endpoint struct {
	netip.AddrPort
	// behindProxy is the port at the container's own address, if Docker's proxy may serve the endpoint. That
	// accepts each connection, even if no program listens, so a TCP check must bypass it.
	behindProxy netip.AddrPort
}

// endpoint chooses one of the bindings of a port.
func (c *Container) endpoint(port string, member netip.Addr) (endpoint, error) {
	bindings := c.NetworkSettings.Ports[port+"/tcp"]
	switch {
	case port == noPort && c.usesHostNetwork():
		return endpoint{}, fmt.Errorf("with host networking, a label must name the port, as in %s8080_NAME", labelPrefix)
	case port == noPort:
		return endpoint{}, errors.New("the container publishes no TCP port; add -p, or ports in Compose")
	case c.usesHostNetwork():
		if _, valid := parsePort(port); !valid {
			return endpoint{}, fmt.Errorf("%q is not a port from 1 to 65535", port)
		}
		bindings = []Binding{{HostPort: port}}
	case len(bindings) == 0:
		return endpoint{}, fmt.Errorf("the container does not publish its TCP port %s; "+
			"a label must name the port inside the container", port)
	}

	var usable []endpoint
	var note string
	for _, b := range bindings {
		number, bound := parsePort(b.HostPort)
		if !bound {
			note = "; the gateway mode routed binds no port of the host"
			continue
		}

		addr, err := netip.ParseAddr(b.HostIP)
		if err != nil { // Podman and host networking have "" for all addresses, and no proxy
			usable = append(usable, endpoint{AddrPort: netip.AddrPortFrom(member, number)})
			continue
		}
		addr = addr.Unmap()
		if addr.IsUnspecified() {
			if addr.Is4() != member.Is4() {
				continue // the member has no address of that family
			}
			addr = member
		}
		usable = append(usable, endpoint{netip.AddrPortFrom(addr, number), c.behindProxy(addr, port)})
	}
	if len(usable) == 0 {
		return endpoint{}, fmt.Errorf("the port %s is not published for the IP version of this member, %s%s", port, member, note)
	}

	// Docker's order may change, and the choice must not.
	return slices.MinFunc(usable, func(a, b endpoint) int {
		return cmp.Or(distance(a.Addr(), member)-distance(b.Addr(), member), a.Compare(b.AddrPort))
	}), nil
}

func parsePort(text string) (port uint16, valid bool) {
	number, err := strconv.ParseUint(text, 10, 16)
	return uint16(number), err == nil && number != 0
}

// behindProxy returns endpoint.behindProxy for an address of the host. The kernel forwards only IPv4 outside
// loopback in each set-up of Docker. The result is not valid for that, or if the container's address is not known.
func (c *Container) behindProxy(host netip.Addr, port string) netip.AddrPort {
	if host.Is4() && !host.IsLoopback() {
		return netip.AddrPort{}
	}

	network := c.gatewayNetwork()
	target := network.IPAddress
	if host.Is6() {
		target = cmp.Or(network.GlobalIPv6Address, target)
	}
	addr, _ := netip.ParseAddr(target)
	number, _ := parsePort(port)
	return netip.AddrPortFrom(addr, number)
}

// gatewayNetwork returns the network into which Docker forwards the published ports, if only one has a gateway.
// Otherwise it returns the zero value: Docker does not name its choice, which depends on its version and on the
// kinds of the networks, and a wrong guess would take the traffic from a working container.
func (c *Container) gatewayNetwork() (only Network) {
	for _, n := range c.NetworkSettings.Networks {
		if n.Gateway == "" && n.IPv6Gateway == "" {
			continue
		}
		if only != (Network{}) {
			return Network{}
		}
		only = n
	}
	return only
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
