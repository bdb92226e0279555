package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// SplitDNSAddr returns the addresses in a value of dns_addr. Commas in templates do not separate.
func SplitDNSAddr(text string) []string {
	if text == "" {
		return nil
	}
	return splitOutsideTemplates(text, ",")
}

// splitOutsideTemplates splits a text at each of some characters, and trims the parts.
func splitOutsideTemplates(text, separators string) (parts []string) {
	// Search in a copy of the same length in which the templates are overwritten.
	masked := templateAction.ReplaceAllStringFunc(text, func(action string) string {
		return strings.Repeat("x", len(action))
	})
	for {
		i := strings.IndexAny(masked, separators)
		if i < 0 {
			return append(parts, strings.TrimSpace(text))
		}
		parts = append(parts, strings.TrimSpace(text[:i]))
		text = text[i+1:]
		masked = masked[i+1:]
	}
}

// ExpandDNSAddr returns one address of dns_addr as HOST:PORT. The error can wrap ErrNoAddress.
func ExpandDNSAddr(addr string) (string, error) { return listenAddr("DNS", addr) }

// DNSListen checks dns_addr and returns it. tls is the listen address of DNS over TLS as HOST:PORT.
// Each is "" if the service is off.
func (c Config) DNSListen() (dns, tls string, err error) {
	if c.DNSAddr == "" {
		return "", "", nil
	}

	var seen []string
	for _, text := range SplitDNSAddr(c.DNSAddr) {
		addr, err := ExpandDNSAddr(text)
		switch {
		case errors.Is(err, ErrNoAddress): // no error: the server waits until the host has the address
		case err != nil:
			return "", "", err
		case slices.Contains(seen, addr) && !strings.HasSuffix(addr, ":0"): // port 0 is any free port
			return "", "", fmt.Errorf("dns_addr has the address %s twice", addr)
		default:
			seen = append(seen, addr)
		}
	}

	if c.DNS.TLSAddr != "" {
		tls, err = listenAddr("DNS-TLS", c.DNS.TLSAddr)
	}
	return c.DNSAddr, tls, err
}

// maxRecursors limits the time of a query that no recursor answers.
const maxRecursors = 8

// ParseRecursors reads addresses of the form IP[:PORT], and skips repeated ones.
func ParseRecursors(list []string) (addrs []netip.AddrPort, err error) {
	for _, text := range list {
		host, port, err := SplitHostPort(text, 53)
		ip, ipErr := netip.ParseAddr(host)
		malformed := err != nil || ipErr != nil
		unusable := port == 0 || ip.IsUnspecified() || ip.IsMulticast()
		if malformed || unusable {
			return nil, fmt.Errorf("%q is not the IP address of a resolver, such as 10.0.0.2 or 10.0.0.2:53", text)
		}
		if addr := netip.AddrPortFrom(ip.Unmap(), port); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}

	if len(addrs) > maxRecursors {
		return nil, fmt.Errorf("%d addresses are too many: the maximum is %d", len(addrs), maxRecursors)
	}
	return addrs, nil
}

func checkRecursors(list any) error {
	_, err := ParseRecursors(list.([]string))
	return err
}
