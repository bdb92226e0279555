package setup

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// directive is a directive of nginx, with those in its block.
type directive struct {
	file  string
	words []string // at least one
	block []directive
}

var (
	nginxToken = regexp.MustCompile(`(?s)#[^\n]*|[;{}]|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|(?:\$\{|\\.|[^\s;{])+`)
	nginxFile  = regexp.MustCompile(`^# configuration file (.*):$`)
)

// parseNginx reads a valid configuration, or the output of "nginx -T". It also returns the files in that.
func parseNginx(text string) (all []directive, files []string) {
	tokens := nginxToken.FindAllString(text, -1)
	file := ""
	var block func() []directive
	block = func() (all []directive) {
		var words []string
		for len(tokens) > 0 {
			token := tokens[0]
			tokens = tokens[1:]
			switch token[0] {
			case '#':
				if m := nginxFile.FindStringSubmatch(token); m != nil {
					file, words = m[1], nil // without the messages before the first file
					files = append(files, file)
				}
			case '}':
				return all
			case ';', '{':
				d := directive{file: file, words: words}
				if token == "{" {
					d.block = block()
				}
				if words != nil {
					all = append(all, d)
				}
				words = nil
			default:
				words = append(words, strings.Trim(token, `"'`))
			}
		}
		return all
	}
	return block(), files
}

// findAll returns the directives of that name, at any depth.
func findAll(list []directive, name string) (found []directive) {
	for _, d := range list {
		if d.words[0] == name {
			found = append(found, d)
		}
		found = append(found, findAll(d.block, name)...)
	}
	return found
}

// arguments returns the arguments of all directives of that name.
func arguments(list []directive, name string) (all []string) {
	for _, d := range findAll(list, name) {
		all = append(all, d.words[1:]...)
	}
	return all
}

// addresses returns the TCP addresses of a server block.
func addresses(server directive) (all []netip.AddrPort) {
	listens := findAll(server.block, "listen")
	if len(listens) == 0 && len(findAll(server.block, "include")) == 0 {
		return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 80)}
	}
	for _, d := range listens {
		if len(d.words) < 2 || slices.Contains(d.words, "udp") || slices.Contains(d.words, "quic") {
			continue
		}
		text := strings.NewReplacer("*:", "0.0.0.0:", "localhost", "127.0.0.1").Replace(d.words[1])
		if _, err := strconv.Atoi(text); err == nil {
			text = "0.0.0.0:" + text
		}
		at, err := netip.ParseAddrPort(text)
		if err != nil {
			at, err = netip.ParseAddrPort(text + ":80")
		}
		if err == nil {
			all = append(all, at)
		}
	}
	return all
}
