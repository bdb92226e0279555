package serviceinit

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// refuseBlindCheck refuses a new Compose service whose check could never fail. Over IPv6, a connection to a
// published port ends at Docker's proxy, which accepts each one, so a broken release would pass.
func (s *serviceRun) refuseBlindCheck(ctx context.Context) error {
	// Without a running agent, only the settings can show the address.
	member := cmp.Or(s.agent.Address, s.host.cfg.Advertise, s.host.cfg.Bind)
	publishes := func() (bool, error) {
		if s.plan.spec.AwaitsFiles() {
			return true, nil // the Compose file is not known yet, and most publish their port
		}
		return s.installer().PublishesPort(ctx)
	}
	return checkProxy(s.host, s.Options, member, publishes)
}

// checkProxy is the rule of refuseBlindCheck. A service that is set up already only gets a warning, because
// a boot script repeats the command.
func checkProxy(h serviceHost, o Options, member string, publishes func() (bool, error)) error {
	onlyConnects := o.Compose != "" && o.Port != 0 && o.Check == ""
	if !onlyConnects || h.spec.Compose != "" || !isIPv6(member) {
		return nil
	}
	if proxied, err := publishes(); err != nil || !proxied {
		return err
	}
	return fmt.Errorf("over IPv6, Docker accepts connections to port %d while nothing listens in the container, so a "+
		"broken release would pass; add -check PATH, or define the service in a file with another check", o.Port)
}

// isIPv6 reports whether a text is one IPv6 address, with or without a port.
func isIPv6(text string) bool {
	addr, _ := netip.ParseAddr(strings.Trim(text, "[]"))
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		addr = withPort.Addr()
	}
	return addr.Unmap().Is6() && !addr.IsUnspecified()
}
