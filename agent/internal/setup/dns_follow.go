package setup

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnspath"
	"github.com/gossip/gossip/agent/x/suggest"
)

// The unit of -dns has the agent's DNS address, so no name would resolve after a change of dns_addr.
// The packages therefore run FollowDNS after each start of the agent, in gossip-dns-follow.service.
//
// It changes only the address, and does not restart the unit. A restart would make lookups fail, and
// at boot it would end the wait of the programs that need names.

// otherServerTime is how long another DNS server on this host has for its answer.
const otherServerTime = time.Second

// Forwarder is what the unit of -dns tells systemd-resolved.
type Forwarder struct {
	Link, Zone string
	Addr       netip.AddrPort
}

// ReadForwarder reads the unit of -dns. It reports false if there is none, or if it is the operator's.
func ReadForwarder() (Forwarder, bool) {
	text, _ := ReadOptional(dnsUnitPath) // -dns writes a file that all users can read
	return parseForwarder(text)
}

func parseForwarder(unit string) (Forwarder, bool) {
	lines := regexp.MustCompile(`(?m)^ExecStart=resolvectl dns (\S+) (\S+)\nExecStart=resolvectl domain \S+ ~(\S+)`)
	match := lines.FindStringSubmatch(unit)
	if match == nil || !strings.HasPrefix(unit, dnsUnitHead) {
		return Forwarder{}, false
	}

	addr, err := netip.ParseAddrPort(match[2])
	return Forwarder{Link: match[1], Zone: match[3], Addr: addr}, err == nil
}

// line returns the line of the unit that has the address.
func (f Forwarder) line() string {
	return fmt.Sprintf("\nExecStart=resolvectl dns %s %s\n", f.Link, f.Addr)
}

// FollowDNS points the unit of -dns, and the running resolver, at the DNS address in the settings of
// configDir; "" is the directory of the package. It returns the new address, or the zero value if it
// has nothing to change. After an error, the host is as before.
func FollowDNS(ctx context.Context, configDir string) (netip.AddrPort, error) {
	addr, err := followDNS(ctx, dnsUnitPath, cmp.Or(configDir, packageConfigDir))
	return addr, unchanged(err)
}

func followDNS(ctx context.Context, unitPath, configDir string) (moved netip.AddrPort, err error) {
	unit, err := ReadOptional(unitPath)
	old, ours := parseForwarder(unit)
	if err != nil || !ours {
		return moved, err
	}
	cfg, _, err := config.LoadOrigins(configDir)
	if err != nil {
		return moved, fmt.Errorf("correct the settings first: %w", err)
	}

	// Leave an address that the operator has chosen, such as that of 'gossip dns serve'.
	if !slices.Contains(loopbackDNSAddrs(cfg), old.Addr) && old.answers(ctx, otherServerTime) {
		return moved, nil
	}

	next := old
	next.Addr, err = loopbackDNS(cfg)
	switch {
	case err != nil:
		return moved, fmt.Errorf("%w; add one, and restart the agent", err)
	case next == old:
		return moved, nil
	case !next.answers(ctx, dnsTimeout):
		return moved, fmt.Errorf("no agent answers for %s at %s; restart the agent if dns_addr has changed since its start, "+
			"or repeat '%s' or '%s' if dns_zone has changed", next.Zone, next.Addr,
			suggest.Command("gossip init -dns NAME"), suggest.Command("gossip join -dns -"))
	}

	var log undoLog
	log = append(log, func() error { return Systemctl(ctx, "daemon-reload") })
	text := strings.Replace(unit, old.line(), next.line(), 1)
	if err := log.change(file{path: unitPath, data: []byte(text)}, owner{}, ""); err != nil {
		return moved, err
	}
	if err := switchResolver(ctx, old, next); err != nil {
		return moved, log.undo(err)
	}
	return next.Addr, nil
}

// answers reports whether a server for the zone runs at the address.
func (f Forwarder) answers(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return dnspath.HasZone(ctx, f.Addr.String(), f.Zone)
}

// switchResolver loads the changed unit, and gives its address to systemd-resolved. If the link has
// another server than the unit had, that is from a drop-in of the operator, and stays.
func switchResolver(ctx context.Context, old, next Forwarder) error {
	if err := Systemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	if !slices.Equal(dnspath.LinkServers(ctx, old.Link), []string{old.Addr.String()}) {
		return nil
	}

	if out, err := exec.CommandContext(ctx, "resolvectl", "dns", "--", next.Link, next.Addr.String()).CombinedOutput(); err != nil {
		return fmt.Errorf("resolvectl dns: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}
