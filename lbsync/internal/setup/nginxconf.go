package setup

import (
	"net/netip"
	"path/filepath"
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
	// nginxToken matches a comment, one of ; { }, a quoted text, or a word.
	nginxToken = regexp.MustCompile(`(?s)#[^\n]*|[;{}]|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|(?:\$\{|\\.|[^\s;{])+`)
	// nginxFile matches the comment with which "nginx -T" begins each file.
	nginxFile = regexp.MustCompile(`^# configuration file (.*):$`)
)

// parseNginx parses a valid configuration, or the output of "nginx -T". For the latter, it also
// returns the paths of the files, and the directives of all files are at the top level.
func parseNginx(text string) (all []directive, files []string) {
	tokens := nginxToken.FindAllString(text, -1)
	file := ""

	// parseBlock consumes the tokens up to the closing brace of a block, or up to the end.
	var parseBlock func() []directive
	parseBlock = func() (all []directive) {
		var words []string
		for len(tokens) > 0 {
			token := tokens[0]
			tokens = tokens[1:]
			switch token[0] {
			case '#':
				if m := nginxFile.FindStringSubmatch(token); m != nil {
					file = m[1]
					words = nil // drop the messages that nginx prints before the first file
					files = append(files, file)
				}
			case '}':
				return all
			case ';', '{':
				d := directive{file: file, words: words}
				if token == "{" {
					d.block = parseBlock()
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

	all = parseBlock()
	return all, files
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

// withIncludes returns directives with the content of the included files in the place of each
// include, at any depth. all is the parsed output of "nginx -T".
func withIncludes(list, all []directive) []directive {
	expanded := withOwnIncludes(list, all)
	for i, d := range expanded {
		expanded[i].block = withIncludes(d.block, all)
	}
	return expanded
}

// withOwnIncludes is withIncludes for one level: it leaves the blocks of the directives as they are.
func withOwnIncludes(list, all []directive) (expanded []directive) {
	for _, d := range list {
		if d.words[0] != "include" {
			expanded = append(expanded, d)
			continue
		}
		for _, other := range all {
			if includes(d.words[1:], filepath.Dir(all[0].file), filepath.Clean(other.file)) {
				expanded = append(expanded, withOwnIncludes([]directive{other}, all)...)
			}
		}
	}
	return expanded
}

// addresses returns the TCP addresses of a server block. Without a listen directive, and without an
// include that may have one, that is nginx's default, port 80.
func addresses(server directive) (all []netip.AddrPort) {
	listens := findAll(server.block, "listen")
	if len(listens) == 0 && len(findAll(server.block, "include")) == 0 {
		return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 80)}
	}

	for _, d := range listens {
		if len(d.words) < 2 || slices.Contains(d.words, "udp") || slices.Contains(d.words, "quic") {
			continue
		}

		// The argument is ADDRESS:PORT, only a port, or only an address.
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
