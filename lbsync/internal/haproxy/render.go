// Package haproxy is the adapter for HAProxy. It writes backends, checks them with the main
// configuration, changes servers over the Runtime API, and reloads. The behaviour was tested with
// the real program.
package haproxy

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file writes the backends. Their 2 s for a connection to a dead host come from
// lbsync/internal/setup/defaults.go, and the forwarding headers from
// lbsync/internal/setup/haproxy_frontend.go.

// backendText is the text of a backend in the built-in file, and the servers that it is made from.
type backendText struct {
	set  pool.Service
	text []byte
}

// renderBackends renders the built-in file. It reuses the texts of backends whose servers have not
// changed.
func (a *Adapter) renderBackends(pools adapter.Pools) []byte {
	texts := [][]byte{[]byte("# Managed by gossip-lbsync. What is changed here by hand is lost.\n")}
	for _, be := range a.cfg.HAProxy.Backends {
		set := pools.Services[be.Service]
		last, known := a.texts[be.Name]
		if !known || be.Servers == config.ServersSlots || !set.Equal(last.set) { // slots have a history
			set.Servers = slices.Clone(set.Servers)
			last = backendText{set, renderBackend(a.cfg, be, set, &a.slots)}
			a.texts[be.Name] = last
		}
		texts = append(texts, last.text)
	}
	return slices.Concat(texts...)
}

// renderBackend renders a complete backend, because HAProxy does not accept a server line without its
// section.
func renderBackend(cfg config.Target, be config.Backend, set pool.Service, slots *slots) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "\nbackend %s\n", be.Name)
	fmt.Fprintf(&b, "    mode %s\n", be.ProxyMode())
	fmt.Fprintf(&b, "    balance %s\n", be.Balance)

	// If a server fails between two checks, the request is repeated on another one.
	b.WriteString("    option redispatch 1\n")
	// With allbackups, all backups share the traffic. That is right for up to two levels: the
	// ordinary servers, and one level of backups. With more, only the best level may get traffic,
	// so omit the option. HAProxy then uses only the first backup that is up.
	if set.Levels() <= 2 {
		b.WriteString("    option allbackups\n")
	}
	if cfg.HAProxy.Runtime.Socket != "" {
		fmt.Fprintf(&b, "    load-server-state-from-file local\n    server-state-file-name %s\n",
			quote(statePath(cfg.Files[0].Dest)))
	}
	if be.ConnectTimeout > 0 {
		fmt.Fprintf(&b, "    timeout connect %dms\n", connectTimeout(be, set).Milliseconds())
	}
	for _, line := range linesOf(cfg, be) {
		fmt.Fprintf(&b, "    %s\n", line)
	}

	if be.Servers == config.ServersSlots {
		writeSlots(&b, be, set, slots.of(be.Name))
	} else {
		writeNamedServers(&b, be, set)
	}
	return b.Bytes()
}

// writeNamedServers writes a server line for each member, in the order of their priority levels.
func writeNamedServers(b *bytes.Buffer, be config.Backend, set pool.Service) {
	withCookie := needsServerCookies(be)
	servers := slices.Clone(set.Servers)
	slices.SortStableFunc(servers, func(a, b pool.Server) int { return cmp.Compare(a.Level, b.Level) })
	for _, s := range servers {
		s.Weight = weightOf(set, s)
		writeServer(b, be, withCookie, s.Name, s.ID, s)
		b.WriteByte('\n')
	}
}

// writeSlots writes a server line for each slot, with its member in a comment. An unused slot is a
// disabled server with a placeholder address.
func writeSlots(b *bytes.Buffer, be config.Backend, set pool.Service, slots *slotMap) {
	withCookie := needsServerCookies(be)
	unused := pool.Server{Addr: placeholder.Addr(), Port: placeholder.Port(), Weight: slotWeight}
	for i, member := range slots.holders() {
		id := uint32(i + 1) // at most some thousands
		if s, ok := set.Server(member); ok {
			s.Weight = weightOf(set, s)
			writeServer(b, be, withCookie, slotName(i+1), id, s)
			fmt.Fprintf(b, " # %s\n", s.Name)
		} else {
			writeServer(b, be, withCookie, slotName(i+1), id, unused)
			b.WriteString(" disabled\n")
		}
	}
}

// weightOf returns the weight of a server in HAProxy. With 0, its sessions and sticky clients stay.
func weightOf(set pool.Service, s pool.Server) uint16 {
	if s.Draining() || set.Bypasses(s.Name) {
		return 0
	}
	return s.Weight
}

// SlowConnect is the shortest timeout for a TLS handshake, or a connection to another site.
const SlowConnect = 2 * time.Second

// connectTimeout returns the timeout that all servers of a backend can meet. It follows the servers
// of other sites, and not the setting failover, which init sets for each service.
func connectTimeout(be config.Backend, set pool.Service) time.Duration {
	remote := slices.ContainsFunc(set.Servers, func(s pool.Server) bool { return s.Site != "" })
	if remote || conf.DefaultServer(backendOf(be), strings.Fields(be.Options)...).TLS() {
		return max(be.ConnectTimeout, SlowConnect)
	}
	return be.ConnectTimeout
}

// placeholder is the address of an unused slot. Nothing listens on the port.
var placeholder = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 1)

// slotWeight is the weight of unused slots. Static algorithms keep it until a reload, so it is the
// default weight of members.
const slotWeight = 100

// needsServerCookies reports whether each server needs its own value of the persistence cookie.
func needsServerCookies(be config.Backend) bool {
	cookie := backendOf(be).Directive("cookie")
	hasStaticCookie := be.ProxyMode() == config.ModeHTTP && len(cookie) > 0 && !slices.Contains(cookie, "dynamic")
	return hasStaticCookie && !slices.Contains(strings.Fields(be.Options), "cookie")
}

// quote formats one word of a configuration.
func quote(text string) string {
	if cli.Word(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// writeServer writes a server line without its newline. With withCookie, the name of the server is
// also the value of its persistence cookie.
func writeServer(b *bytes.Buffer, be config.Backend, withCookie bool, name string, id uint32, s pool.Server) {
	fmt.Fprintf(b, "    server %s %s id %d weight %d", name, s.HostPort(), id, s.Weight)
	if be.Options != "" {
		b.WriteString(" " + be.Options)
	}
	if withCookie {
		b.WriteString(" cookie " + name)
	}
	if s.Backup || s.OtherZone {
		b.WriteString(" backup")
	}
	if s.Critical { // with only weight 0, cookies and stick tables would still lead to it
		b.WriteString(" disabled")
	}
}

// DefaultCheck returns the command that checks a file together with the main configuration. The
// option -q would also hide the errors.
func DefaultCheck(main string) []string {
	return []string{"haproxy", "-c", "-f", main, "-f", config.CandidateArg}
}
