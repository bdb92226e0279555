package setup

import (
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
)

// This file reads the names and addresses of server blocks as nginx does.

// serverBlocks returns the server blocks in a list, with their included files, and with addresses in
// the place of host names in listen. all is the whole configuration.
func (f facts) serverBlocks(list, all []directive) []directive {
	blocks := withIncludes(servers(list), all)
	for i, s := range blocks {
		blocks[i].block = nil
		for _, d := range s.block {
			blocks[i].block = append(blocks[i].block, f.resolveListen(d)...)
		}
	}
	return blocks
}

// resolveListen returns a directive for each address of a listen with a host name. It returns any other
// directive unchanged.
func (f facts) resolveListen(d directive) (resolved []directive) {
	if d.words[0] != "listen" || len(d.words) < 2 || f.lookup == nil {
		return []directive{d}
	}
	name, port, hasPort := strings.Cut(d.words[1], ":")
	if !hasPort {
		port = "80"
	}
	isAddress := len(addresses(directive{block: []directive{{words: d.words[:2]}}})) > 0
	if isAddress || name == "unix" {
		return []directive{d}
	}

	for _, addr := range f.lookup(name) {
		words := slices.Concat([]string{"listen", net.JoinHostPort(addr.Unmap().String(), port)}, d.words[2:])
		resolved = append(resolved, directive{file: d.file, words: words})
	}
	if resolved == nil {
		return []directive{d}
	}
	return resolved
}

// siteWithName returns the first of the server blocks that has a host name at an address. nginx
// ignores that name in all later ones. A wildcard or regular expression does not count, because the
// exact name wins. But ".NAME" is both NAME and "*.NAME".
func (f facts) siteWithName(blocks []directive, host string, at netip.AddrPort) (directive, bool) {
	isHost := func(name string) bool {
		if strings.EqualFold(name, "$hostname") {
			own, _ := fs.ReadFile(f.files, "proc/sys/kernel/hostname") // without it, the probe finds the site
			name = strings.TrimSpace(string(own))
		}
		return strings.EqualFold(strings.TrimPrefix(name, "."), host)
	}
	for _, s := range blocks {
		if slices.Contains(addresses(s), at) && slices.ContainsFunc(arguments(s.block, "server_name"), isHost) {
			return s, true
		}
	}
	return directive{}, false
}

// checkExistingNames returns an error if another site takes the requests for a name of the request that
// has its site already.
func (n *sitePlanner) checkExistingNames() error {
	inOrder := n.serverBlocks(n.http, n.all) // nginx -T prints whole files, which is another order
	for _, own := range n.own {
		if !slices.Contains(n.Hosts, own.host) {
			continue
		}
		for _, at := range slices.Concat(own.plain, own.tls) {
			if s, ok := n.siteWithName(inOrder, own.host, at); ok && filepath.Clean(s.file) != own.file.path {
				return nameTaken(s, own.host)
			}
		}
	}
	return nil
}

func nameTaken(s directive, host string) error {
	return fmt.Errorf("a site in %s has the name %s already; remove it there", s.file, host)
}
