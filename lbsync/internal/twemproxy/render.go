// Package twemproxy is the adapter for twemproxy, whose program is nutcracker. It writes the
// configuration file, checks it, and verifies restarts with the statistics. nutcracker cannot
// reload: a new file requires a restart, which cuts all client connections. The behaviour was
// tested with version 0.5.0.
//
// With consistent hashing, the name of a server decides which keys it has. Servers have the
// names of members, so that a server keeps its keys when its address changes.
package twemproxy

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// placeholder is the server of an empty pool, because nutcracker refuses a pool without servers.
// Nothing listens on the port, so that clients get an error at once.
const placeholder = "127.0.0.1:1:1 there-are-none"

// renderPools returns the configuration file.
func renderPools(pools []config.Pool, services adapter.Pools, names ringNames) []byte {
	var b bytes.Buffer
	b.WriteString("# Managed by gossip-lbsync. What is changed here by hand is lost.\n")
	for _, p := range pools {
		fmt.Fprintf(&b, "\n%s:\n", scalar(p.Name))
		set := func(key, value string) { fmt.Fprintf(&b, "  %s: %s\n", key, scalar(value)) }
		set("listen", listen(p.Listen))
		set("hash", p.Hash)
		if p.HashTag != "" {
			set("hash_tag", p.HashTag)
		}
		set("distribution", p.Distribution)
		set("redis", strconv.FormatBool(p.Redis))
		for _, key := range slices.Sorted(maps.Keys(p.Settings)) {
			set(key, p.Settings[key])
		}

		b.WriteString("  servers:\n")
		// Draining servers stay in the file, so that a member that returns in time still has its keys.
		servers := services.Services[p.Service].Servers
		for _, s := range servers {
			server := fmt.Sprintf("%s:%d:%d %s", address(p, s), s.Port, s.Weight, names.of(p.Name, s.Name))
			fmt.Fprintf(&b, "  - %s\n", scalar(server))
		}
		if len(servers) == 0 {
			fmt.Fprintf(&b, "  - %s\n", scalar(placeholder))
		}
	}
	return b.Bytes()
}

// listen formats a listen address for nutcracker: IPv6 addresses have no brackets.
func listen(hostport string) string {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil || strings.HasPrefix(hostport, "/") {
		return hostport
	}
	return host + ":" + port
}

// address returns the IP address of a server, or its DNS name. nutcracker resolves names for
// each connection, so that the address may change without a restart.
func address(p config.Pool, s pool.Server) string {
	if p.Address != config.AddressDNS || s.DNSLabel == "" {
		return s.Addr.String()
	}
	return s.DNSLabel + ".node." + strings.Trim(p.Domain, ".")
}

// scalar formats a YAML scalar, with quotes if necessary.
func scalar(text string) string {
	if !needsQuotes(text) {
		return text
	}
	return strconv.QuoteToASCII(text) // a subset of what YAML has in double quotes
}

// needsQuotes reports whether YAML might misread the text without quotes.
func needsQuotes(text string) bool {
	if text == "" {
		return true
	}
	for _, r := range text {
		letter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		digit := '0' <= r && r <= '9'
		if !letter && !digit && !strings.ContainsRune("_./: -", r) {
			return true
		}
	}

	looksLikeKey := strings.Contains(text, ": ") || strings.HasSuffix(text, ":")
	specialStart := strings.ContainsRune(" :-.", rune(text[0]))
	return looksLikeKey || specialStart || strings.HasSuffix(text, " ")
}
