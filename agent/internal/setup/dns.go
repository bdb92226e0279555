package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnspath"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

const (
	dnsUnit     = "gossip-dns.service"
	dnsUnitPath = "/etc/systemd/system/" + dnsUnit
	// dnsUnitHead marks the unit as this package's. The scripts of the Linux packages look for it, too.
	dnsUnitHead = "# Written by 'gossip init -dns' or 'gossip join -dns'.\n"

	resolvConf   = "/etc/resolv.conf"
	resolvedStub = "127.0.0.53:53"
	dnsTimeout   = 10 * time.Second
)

// resolverUnit returns the text of the unit that forwards the DNS zone to the agent. It returns an
// error unless the programs of this host use systemd-resolved.
// It is tested in examples/tests/journeys/setup_test.go.
func resolverUnit(ctx context.Context, cfg config.Config) (string, error) {
	props, err := showUnit(ctx, "systemd-resolved.service")
	if err != nil {
		return "", err
	}
	if !props.service().active {
		return "", errors.New("-dns needs systemd-resolved, which does not run on this host; " +
			`leave out -dns, and see "NetworkManager" or "Other resolvers" in docs/reference/dns/resolvers.md`)
	}
	if servers, _ := dnspath.Resolvers(resolvConf); len(servers) == 0 || servers[0] != resolvedStub {
		return "", errors.New("-dns needs systemd-resolved, but " + resolvConf + " does not name 127.0.0.53 first; " +
			`see "systemd-resolved without its stub" or "Other resolvers" in docs/reference/dns/resolvers.md`)
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return "", errors.New("-dns needs the program ip; install iproute2")
	}

	addr, err := loopbackDNS(cfg)
	if err != nil {
		return "", fmt.Errorf("%w; leave out -dns, and configure the resolver with '%s'",
			err, suggest.Command("gossip dns snippet"))
	}
	text, err := dnssnippet.Render("systemd-resolved", dnssnippet.Params{Zone: cfg.DNSZone, Addr: addr, Service: "web"})
	_, text, _ = strings.Cut(text, "\n") // the first line says how to install it
	return dnsUnitHead + text, err
}

// loopbackDNS returns the first loopback address with a fixed port at which the agent serves DNS.
func loopbackDNS(cfg config.Config) (netip.AddrPort, error) {
	addrs := loopbackDNSAddrs(cfg)
	if len(addrs) == 0 {
		return netip.AddrPort{}, errors.New("-dns needs a loopback address in dns_addr")
	}
	return addrs[0], nil
}

func loopbackDNSAddrs(cfg config.Config) (addrs []netip.AddrPort) {
	for _, text := range config.SplitDNSAddr(cfg.DNSAddr) {
		text, _ = config.ExpandDNSAddr(text)
		text, _ = config.Reachable(text)
		if addr, err := netip.ParseAddrPort(text); err == nil && addr.Addr().IsLoopback() && addr.Port() != 0 {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// forwardDNS installs and tests the unit. It keeps one that the operator has written.
func (h host) forwardDNS(ctx context.Context, opts Options) (changed bool, err error) {
	stepsCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StepTimeout)
	defer cancel()
	var log undoLog
	changed, err = h.installDNS(stepsCtx, &log)
	if err == nil && !opts.NoWait {
		err = h.awaitDNS(ctx)
	}
	if err != nil {
		return false, log.undo(fmt.Errorf("the agent runs, but the resolver was not set up: %w", err))
	}
	return changed, nil
}

// installDNS writes, enables and starts the unit that forwards the zone, as far as that is needed.
// It adds the reverse of each step to log.
func (h host) installDNS(ctx context.Context, log *undoLog) (changed bool, err error) {
	onUndo := func(args ...string) {
		*log = append(*log, func() error { return Systemctl(ctx, args...) })
	}

	props, err := showUnit(ctx, dnsUnit)
	if err != nil {
		return false, err
	}
	was := props.service()

	// A unit without dnsUnitHead is from the operator, and stays.
	old, err := os.ReadFile(dnsUnitPath)
	outdated := strings.HasPrefix(string(old), dnsUnitHead) && string(old) != h.dnsUnit
	needsWrite := errors.Is(err, fs.ErrNotExist) || outdated
	if needsWrite {
		if was.active {
			onUndo("start", dnsUnit)
			if err := Systemctl(ctx, "stop", dnsUnit); err != nil { // the old unit removes its link
				return false, err
			}
		}
		onUndo("daemon-reload")
		if err := log.change(file{path: dnsUnitPath, data: []byte(h.dnsUnit)}, owner{}, ""); err != nil {
			return false, err
		}
	}

	stillRuns := was.active && !needsWrite
	if stillRuns && was.enabled {
		return false, nil
	}
	if !stillRuns {
		onUndo("stop", dnsUnit)
	}
	if !was.enabled {
		onUndo("disable", dnsUnit)
	}
	return true, Systemctl(ctx, "enable", "--now", dnsUnit) // it also reloads the units
}

// awaitDNS repeats the test of 'gossip dns check' until it passes. After dnsTimeout, it returns the
// last fault.
func (h host) awaitDNS(ctx context.Context) (lastErr error) {
	addr, err := loopbackDNS(h.cfg)
	if err != nil {
		return err
	}

	limit, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	for {
		findings, code := dnspath.Check(ctx, dnspath.Config{
			Server:    addr.String(),
			Zone:      strings.TrimSuffix(h.cfg.DNSZone, ".") + ".",
			Resolvers: []string{resolvedStub},
			Ask:       dnsclient.Ask,
			Lookup:    dnspath.Lookup,
		})
		if code == dnspath.CodeOK {
			return nil
		}

		lastErr = errors.New("programs do not find the names of the zone")
		if i := slices.IndexFunc(findings, func(f api.Finding) bool { return f.Level == api.LevelFault }); i >= 0 {
			lastErr = fmt.Errorf("%w: %s", lastErr, findings[i].Text)
		}
		if life.Sleep(limit, seedPause) != nil {
			return lastErr
		}
	}
}
