package transfer

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Rule allows zone transfers to the clients in a network, with a TSIG key, or both.
type Rule struct {
	Network netip.Prefix // the zero value means any
	Key     string       // key name with the last dot, in lower case; "" means any key or none
}

// ParseRule reads a rule: a network or an address, "key=NAME", or both separated by a space.
func ParseRule(text string) (Rule, error) {
	var r Rule
	for _, word := range strings.Fields(text) {
		name, isKey := strings.CutPrefix(word, "key=")
		repeated := (isKey && r.Key != "") || (!isKey && r.Network.IsValid())
		switch {
		case repeated:
			return Rule{}, fmt.Errorf("%q has two networks or two keys; write two rules", text)
		case isKey:
			if _, ok := dns.IsDomainName(name); !ok || name == "" {
				return Rule{}, fmt.Errorf("%q: %q is not the name of a key", text, name)
			}
			r.Key = strings.ToLower(dns.Fqdn(name))
		default:
			var err error
			if r.Network, err = parseNetwork(word); err != nil {
				return Rule{}, fmt.Errorf(
					"%q: %q is neither an address, nor a network such as 10.0.0.0/8, nor key=NAME", text, word)
			}
		}
	}

	if r == (Rule{}) {
		return Rule{}, errors.New("the rule is empty; write a network, key=NAME, or both")
	}
	return r, nil
}

func parseNetwork(text string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		addr = addr.Unmap().WithZone("")
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	if p.Addr().Is4In6() {
		return netip.Prefix{}, errors.New("an IPv4 network in IPv6 form")
	}
	return p.Masked(), nil
}

// admits reports whether the rule allows a client. key is "" for unsigned requests.
func (r Rule) admits(from netip.Addr, key string) bool {
	if r == (Rule{}) {
		return false
	}

	networkMatches := !r.Network.IsValid() || r.Network.Contains(from.Unmap().WithZone(""))
	keyMatches := r.Key == "" || r.Key == key
	return networkMatches && keyMatches
}
