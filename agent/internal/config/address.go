package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// Addresses are the addresses of a configuration, resolved.
type Addresses struct {
	// Bind is the listen address of gossip.
	Bind netip.AddrPort
	// Advertise is the gossip address for other members. The zero value means the bound address.
	Advertise netip.AddrPort
	// Tagged are the tagged addresses of the node, with advertise_addr_wan as "wan".
	Tagged map[string]service.TaggedAddress
	// The listen addresses of the services are HOST:PORT, or "" if the service is off. HTTP can
	// also be unix://PATH.
	RPC    string
	HTTP   string
	HTTPS  string
	RPCTLS string
	DNS    string // as configured: see SplitDNSAddr
	DNSTLS string
	// Interface is the network interface of -iface; nil if it is not set.
	Interface *net.Interface
	// Notice is a message for the user if the address was chosen by -iface; otherwise "".
	Notice string
	// Host are the addresses that the host had before any was chosen; nil if they are unknown.
	Host []net.Addr
}

// Addresses evaluates templates, adds default ports, looks up host names and reads the network
// interface. DNS lookups can take until ctx ends.
func (c Config) Addresses(ctx context.Context) (Addresses, error) {
	var a Addresses
	var err error
	a.Host, _ = net.InterfaceAddrs()

	if a.Bind, err = resolve(ctx, "bind", c.Bind); err != nil {
		return Addresses{}, err
	}
	if c.Interface != "" {
		if err := a.useInterface(c.Interface); err != nil {
			return Addresses{}, err
		}
	}
	if c.Advertise != "" {
		if a.Advertise, err = resolve(ctx, "advertise", c.Advertise); err != nil {
			return Addresses{}, err
		}
		if a.Advertise.Addr().IsUnspecified() {
			return Addresses{}, fmt.Errorf("invalid advertise address: %s is not an address that others can reach "+
				"(give another with -advertise)", c.Advertise)
		}
	}

	if a.Tagged, err = c.taggedAddresses(); err != nil {
		return Addresses{}, err
	}

	// Of the listeners for clients, only RPC and HTTP can be Unix sockets.
	a.RPC = c.RPCAddr
	if !strings.HasPrefix(a.RPC, "unix://") {
		if a.RPC, err = listenAddr("RPC", c.RPCAddr); err != nil {
			return Addresses{}, err
		}
	}
	a.HTTP = c.HTTPAddr
	if a.HTTP != "" && !strings.HasPrefix(a.HTTP, "unix://") {
		if a.HTTP, err = listenAddr("HTTP", c.HTTPAddr); err != nil {
			return Addresses{}, err
		}
	}
	if c.HTTPSAddr != "" {
		if a.HTTPS, err = listenAddr("HTTPS", c.HTTPSAddr); err != nil {
			return Addresses{}, err
		}
	}
	if c.RPCTLSAddr != "" {
		if a.RPCTLS, err = listenAddr("RPC-TLS", c.RPCTLSAddr); err != nil {
			return Addresses{}, err
		}
	}

	if a.DNS, a.DNSTLS, err = c.DNSListen(); err != nil {
		return Addresses{}, err
	}
	return a, nil
}

// useInterface restricts gossip to the named network interface (Serf reference 3.2, interface). If
// the bind address is 0.0.0.0, the first usable address of the interface replaces it. Any other
// bind address must belong to the interface.
func (a *Addresses) useInterface(name string) error {
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		return fmt.Errorf("invalid network interface %q: %w (name another with -iface)", name, err)
	}
	addrs, err := ifi.Addrs()
	if err != nil {
		return fmt.Errorf("failed to get interface addresses: %w", err)
	}

	a.Interface = ifi
	ip, err := chooseAddr(name, a.Bind.Addr(), addrs)
	if err != nil {
		return err
	}
	if ip != a.Bind.Addr() {
		a.Bind = netip.AddrPortFrom(ip, a.Bind.Port())
		a.Notice = fmt.Sprintf("Using interface '%s' address '%s'", name, ip)
	}
	return nil
}

// chooseAddr returns the first usable address of the interface if bind is 0.0.0.0. Otherwise it
// returns bind, which must be an address of the interface.
func chooseAddr(name string, bind netip.Addr, addrs []net.Addr) (netip.Addr, error) {
	bindsAll := bind == netip.IPv4Unspecified()
	for _, addr := range addrs {
		prefix, err := netip.ParsePrefix(addr.String())
		if err != nil {
			continue
		}
		ip := prefix.Addr().Unmap()
		if bindsAll && !ip.IsLinkLocalUnicast() {
			return ip, nil
		}
		if !bindsAll && ip == bind {
			return ip, nil
		}
	}
	if bindsAll {
		return netip.Addr{}, fmt.Errorf("failed to find usable address for interface '%s' (give one with -bind)", name)
	}
	return netip.Addr{}, fmt.Errorf("interface '%s' has no '%s' address (change -bind or -iface)", name, bind)
}

// resolve converts a gossip address, HOST[:PORT] or a template, to an IP address and a port. It
// looks up a host name. flagName is for errors.
func resolve(ctx context.Context, flagName, addr string) (netip.AddrPort, error) {
	invalid := func(err error) (netip.AddrPort, error) {
		return netip.AddrPort{}, fmt.Errorf("invalid %s address: %w "+
			"(-%s takes HOST[:PORT], or a template such as '{{ GetPrivateIP }}')", flagName, err, flagName)
	}

	text, err := expandTemplate(addr)
	if err != nil {
		return invalid(err)
	}
	host, port, err := SplitHostPort(text, DefaultBindPort)
	if err != nil {
		return invalid(err)
	}
	if host == "" {
		host = "0.0.0.0"
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		return netip.AddrPortFrom(ip.Unmap(), port), nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return invalid(err)
	}

	best := ips[0].Unmap()
	for _, ip := range ips { // prefer IPv4, as package net does
		if ip.Unmap().Is4() {
			best = ip.Unmap()
			break
		}
	}
	return netip.AddrPortFrom(best, port), nil
}

// listenAddr expands a template and checks HOST:PORT, without looking up the host. protocol is for
// errors, such as "RPC".
func listenAddr(protocol, addr string) (string, error) {
	invalid := func(err error) error {
		return fmt.Errorf("invalid %s address %q: %w (-%s-addr takes HOST:PORT)",
			protocol, addr, err, strings.ToLower(protocol))
	}

	text, err := expandTemplate(addr)
	if err != nil {
		return "", invalid(err)
	}
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return "", invalid(err)
	}
	if _, err := parsePort(port); err != nil {
		return "", invalid(err)
	}
	return text, nil
}

// SplitHostPort splits HOST or HOST:PORT. An IPv6 address without a port may be written without
// brackets.
func SplitHostPort(addr string, defaultPort uint16) (string, uint16, error) {
	if ip, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")); err == nil {
		return ip.String(), defaultPort, nil
	}
	host, port, err := net.SplitHostPort(addr)
	if addrErr, ok := errors.AsType[*net.AddrError](err); ok && addrErr.Err == "missing port in address" {
		return addr, defaultPort, nil
	}
	if err != nil {
		return "", 0, err
	}

	n, err := parsePort(port)
	if err != nil {
		return "", 0, fmt.Errorf("address %s: %w", addr, err)
	}
	return host, n, nil
}

// Reachable returns the address at which programs on this host can reach a server that listens on
// addr. It replaces 0.0.0.0 and :: by 127.0.0.1: a listener on either has both protocols,
// and reports :: even if IPv6 is disabled.
func Reachable(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}

	ip, err := netip.ParseAddr(host)
	unspecified := err == nil && ip.Unmap().IsUnspecified()
	if host == "" || unspecified {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port), nil
}

func parsePort(port string) (uint16, error) {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("port %q is not a number from 0 to 65535", port)
	}
	return uint16(n), nil
}
