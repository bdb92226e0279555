// Package dnssnippet writes configuration for programs that use the agent's DNS: resolvers that
// forward the zone, and HAProxy. It is pure.
package dnssnippet

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Params are the values in the configuration.
type Params struct {
	// Zone is the name of the zone; the last dot is optional.
	Zone string
	// Addr is the address of the agent's DNS. Others are further agents.
	Addr   netip.AddrPort
	Others []netip.AddrPort
	// Service is the service in HAProxy's configuration, as a DNS label.
	Service string
	// Listen is where HAProxy accepts HTTP requests for the service, as IP:PORT or :PORT. Without it,
	// the user writes the frontend.
	Listen string
	// Anchor has the DS records of the zone: key tag, algorithm, digest type and digest. With them,
	// resolvers validate the zone's signatures. Without them, they treat it as unsigned.
	Anchor []string
}

// Kinds returns the supported programs in order.
func Kinds() []string { return slices.Sorted(maps.Keys(writers)) }

// Render validates the parameters, and returns the configuration for a program, one of Kinds.
func Render(kind string, p Params) (string, error) {
	if !slices.Contains(Kinds(), kind) {
		return "", fmt.Errorf("there is no snippet for %q; there are: %s", kind, strings.Join(Kinds(), ", "))
	}

	zone := strings.ToLower(strings.TrimSuffix(p.Zone, "."))
	if zone == "" {
		return "", fmt.Errorf("zone %q: a resolver cannot forward the root to us", p.Zone)
	}
	for label := range strings.SplitSeq(zone, ".") {
		if !isLabel(label) {
			return "", fmt.Errorf("zone %q is not a DNS name", p.Zone)
		}
	}

	if !isLabel(p.Service) {
		return "", fmt.Errorf("service %q is not a DNS label: up to 63 letters, digits, hyphens and underscores", p.Service)
	}
	if !p.Addr.IsValid() || slices.ContainsFunc(p.Others, func(a netip.AddrPort) bool { return !a.IsValid() }) {
		return "", errors.New("the snippet needs the address of the DNS server")
	}
	for _, ds := range p.Anchor {
		if len(strings.Fields(ds)) != 4 {
			return "", fmt.Errorf("%q is no DS record; it has a key tag, an algorithm, a digest type and a digest", ds)
		}
	}

	listen, err := parseListen(kind, p.Listen)
	if err != nil {
		return "", err
	}

	return writers[kind](values{
		Params: p,
		listen: listen,
		name:   zone,
		id:     strings.ReplaceAll(zone, ".", "-"),
		addrs:  append([]netip.AddrPort{p.Addr}, p.Others...),
	}), nil
}

// parseListen returns the address of Params.Listen, or the zero value for "". A port alone means all
// IPv4 addresses, as in HAProxy.
func parseListen(kind, text string) (netip.AddrPort, error) {
	if text == "" {
		return netip.AddrPort{}, nil
	}
	if kind != "haproxy" {
		return netip.AddrPort{}, fmt.Errorf("-listen is only for haproxy, and not for %s", kind)
	}

	full := text
	if strings.HasPrefix(text, ":") {
		full = "0.0.0.0" + text
	}
	at, err := netip.ParseAddrPort(full)
	if err != nil || at.Port() == 0 || at.Addr().Zone() != "" {
		return netip.AddrPort{}, fmt.Errorf("-listen is %q; want IP:PORT, such as 127.0.0.1:8080", text)
	}
	return at, nil
}

// isLabel reports whether a text is a label without characters that could end a line or a quoted
// string in the configuration.
func isLabel(text string) bool {
	forbidden := func(r rune) bool {
		letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		digit := r >= '0' && r <= '9'
		return !letter && !digit && r != '-' && r != '_'
	}
	return text != "" && len(text) <= 63 && !strings.ContainsFunc(text, forbidden)
}
