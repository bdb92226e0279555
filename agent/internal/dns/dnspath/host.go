package dnspath

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// maxResolvers is how many nameserver lines of resolv.conf are used (resolv.conf(5)).
const maxResolvers = 3

// ResolvConf returns the file with the resolvers of a system, or "". macOS and Windows choose a
// server for each zone, so their general resolvers need not know the zone.
func ResolvConf(goos string) string {
	if goos == "darwin" || goos == "windows" {
		return ""
	}
	return "/etc/resolv.conf"
}

// Resolvers reads the servers from a resolv.conf, as host:port.
func Resolvers(path string) ([]string, error) {
	if path == "" {
		return nil, errors.New("no file lists them")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	list := parseResolvConf(text)
	if len(list) == 0 {
		return nil, fmt.Errorf("%s names no server", path)
	}
	return list, nil
}

func parseResolvConf(text []byte) []string {
	var list []string
	lines := bufio.NewScanner(bytes.NewReader(text))
	for lines.Scan() && len(list) < maxResolvers {
		f := strings.Fields(lines.Text())
		if len(f) < 2 || f[0] != "nameserver" {
			continue
		}
		if addr, err := netip.ParseAddr(f[1]); err == nil {
			list = append(list, net.JoinHostPort(addr.String(), "53"))
		}
	}
	return list
}

// GlobalServers returns the global servers of systemd-resolved, as host:port. They come from DNS=
// in resolved.conf. It returns nil on hosts without systemd-resolved.
func GlobalServers(ctx context.Context) []string {
	out, err := exec.CommandContext(ctx, "resolvectl", "dns").Output()
	if err != nil {
		return nil
	}
	return parseGlobal(out)
}

// LinkServers returns the servers that systemd-resolved asks on a network link, as host:port. It
// returns nil if the host lacks that link.
func LinkServers(ctx context.Context, link string) (servers []string) {
	if _, err := net.InterfaceByName(link); err != nil {
		return nil
	}
	out, _ := exec.CommandContext(ctx, "resolvectl", "dns", "--", link).Output() // empty after an error
	_, list, _ := strings.Cut(string(out), ": ")
	for server := range strings.FieldsSeq(list) {
		if addr, err := parseResolvedServer(server); err == nil {
			servers = append(servers, addr.String())
		}
	}
	return servers
}

// HasZone reports whether a server answers for a zone, even if only with SERVFAIL. A server that
// forwards unknown names denies the zone instead of refusing it.
func HasZone(ctx context.Context, server, zone string) bool {
	answer, err := dnsclient.Lookup(ctx, server, zone, "SOA")
	return err == nil && answer.Rcode != "REFUSED" && answer.Rcode != "NXDOMAIN"
}

// parseGlobal reads the output of 'resolvectl dns': a line "Global: SERVER ..." and one "Link N
// (NAME): SERVER ..." for each link. A server is ADDR or ADDR:PORT, with %LINK and #NAME behind it,
// if set. The global line also lists the loopback servers of links (systemd 252), so those are
// taken out.
func parseGlobal(out []byte) []string {
	var global, links []string
	lines := bufio.NewScanner(bytes.NewReader(out))
	for lines.Scan() {
		place, servers, _ := strings.Cut(lines.Text(), ": ")
		for _, server := range strings.Fields(servers) {
			addr, err := parseResolvedServer(server)
			switch {
			case err != nil:
				// Words that are not addresses are skipped.
			case strings.TrimSpace(place) == "Global":
				global = append(global, addr.String())
			case addr.Addr().IsLoopback():
				links = append(links, addr.String())
			}
		}
	}

	// Remove only one copy for each link: the same server may also be global.
	for _, server := range links {
		if i := slices.Index(global, server); i >= 0 {
			global = slices.Delete(global, i, i+1)
		}
	}
	return global
}

// parseResolvedServer reads a server of 'resolvectl dns', without its %LINK and #NAME. The default
// port is 53.
func parseResolvedServer(server string) (netip.AddrPort, error) {
	server, _, _ = strings.Cut(server, "#")
	server, _, _ = strings.Cut(server, "%")
	if host, err := netip.ParseAddr(server); err == nil {
		return netip.AddrPortFrom(host, 53), nil
	}
	return netip.ParseAddrPort(server)
}

// Lookup returns the addresses of a host as C programs see them. On Linux it runs getent, which
// uses /etc/nsswitch.conf and its modules even if this program was built without cgo.
func Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if path, err := exec.LookPath("getent"); err == nil && runtime.GOOS == "linux" {
		out, err := exec.CommandContext(ctx, path, "ahosts", host).Output()
		var exit *exec.ExitError
		switch {
		case err == nil:
			return parseHosts(out), nil
		case errors.As(err, &exit) && exit.ExitCode() == 2: // getent(1)
			return nil, errors.New("the system's resolver has no such name")
		case ctx.Err() != nil:
			return nil, fmt.Errorf("the system's resolver does not answer: %w", ctx.Err())
		}
		return nil, fmt.Errorf("getent: %w", err)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// parseHosts reads the output of getent: an address and other fields on each line, with duplicates.
func parseHosts(out []byte) []netip.Addr {
	var list []netip.Addr
	seen := map[netip.Addr]bool{}
	lines := bufio.NewScanner(bytes.NewReader(out))
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) == 0 {
			continue
		}
		if addr, err := netip.ParseAddr(f[0]); err == nil && !seen[addr.Unmap()] {
			seen[addr.Unmap()] = true
			list = append(list, addr.Unmap())
		}
	}
	return list
}
