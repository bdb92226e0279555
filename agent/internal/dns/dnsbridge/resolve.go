package dnsbridge

import (
	"context"
	"net"
	"net/netip"
	"strings"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Resolver returns a function that resolves the host name of a service. The resolver of the host may
// not know the zone, so the names of members come from the view. Other names in the zone have no
// addresses here: they depend on health checks, and the zone follows them for each query.
func Resolver(c config.Config, store *view.Store) func(context.Context, string) ([]netip.Addr, error) {
	canonical := func(name string) string { return strings.ToLower(strings.Trim(name, ".")) }
	origins := append([]string{c.DNSZone}, c.DNS.AltZones...)
	return func(ctx context.Context, host string) ([]netip.Addr, error) {
		name := canonical(host)
		for _, origin := range origins {
			relative, inside := strings.CutSuffix(name, "."+canonical(origin))
			if !inside {
				continue
			}
			if label, isNode := strings.CutSuffix(relative, ".node"); isNode {
				return memberAddr(store.Load(), label, host)
			}
			return nil, nil
		}

		if strings.HasSuffix(name, ".invalid") { // needs no query (RFC 6761 section 6.4)
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
}

// memberAddr returns the address of the member with a name or DNS label. host is only for the error,
// which means "not found" only if the view is reliable.
func memberAddr(snap *view.Snapshot, label, host string) ([]netip.Addr, error) {
	if m, ok := snap.Member(label); ok && m.Status != view.StatusLeft {
		return []netip.Addr{m.Addr}, nil
	}
	// As in the zone, an escaped name comes before a typed one.
	for _, want := range []string{strings.ReplaceAll(label, ".", zone.Escape(".")), zone.MemberLabel(label)} {
		for _, m := range snap.Members {
			if zone.MemberLabel(m.Name) == want && m.Status != view.StatusLeft {
				return []netip.Addr{m.Addr}, nil
			}
		}
	}
	return nil, &net.DNSError{Err: "no such member", Name: host, IsNotFound: snap.Confidence.Distrust() == ""}
}
