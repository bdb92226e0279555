// Package conf parses HAProxy configuration files: sections, the words of lines, and the servers of
// backends. The generated file is parsed, too, so that the servers at runtime are exactly those
// that HAProxy loads at its next start. It is pure.
package conf

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Section is a section of a configuration.
type Section struct {
	Kind string // global, defaults, frontend, backend, listen ...
	Name string
	From string // the defaults section that it refers to
	// Lines are its directives.
	Lines []Line
}

// Line is a directive.
type Line struct {
	Number  int      // from 1
	Words   []string // without quotes; at least one
	Opaque  bool     // has an environment variable, so that HAProxy sees other words
	Comment string   // after #, trimmed
}

// Is reports whether the line begins with the words.
func (l Line) Is(words ...string) bool {
	return len(l.Words) >= len(words) && slices.Equal(l.Words[:len(words)], words)
}

// kinds are the keywords that begin a section, up to HAProxy 3.2.
var kinds = map[string]bool{
	"global":      true,
	"defaults":    true,
	"frontend":    true,
	"backend":     true,
	"listen":      true,
	"userlist":    true,
	"peers":       true,
	"mailers":     true,
	"resolvers":   true,
	"cache":       true,
	"ring":        true,
	"program":     true,
	"fcgi-app":    true,
	"http-errors": true,
	"log-forward": true,
	"crt-store":   true,
	"traces":      true,
	"log-profile": true,
	"acme":        true,
}

// IsSection reports whether the word begins a section.
func IsSection(word string) bool { return kinds[word] }

// Parse splits a configuration into sections. It ignores lines before the first one.
func Parse(text string) []Section {
	var all []Section
	number := 0
	var pending string // begin of a continued line
	for raw := range strings.Lines(text) {
		number++
		raw = strings.TrimRight(raw, "\r\n")
		// A backslash at the end continues the line, unless it is escaped itself.
		if head, ok := strings.CutSuffix(raw, `\`); ok && !strings.HasSuffix(head, `\`) {
			pending += head + " "
			continue
		}
		line := split(pending + raw)
		pending = ""
		line.Number = number
		if len(line.Words) == 0 {
			continue
		}

		if kinds[line.Words[0]] && !isDirective(raw, line.Words[0]) {
			// The heading of a section is: KIND [NAME] [from DEFAULTS].
			s := Section{Kind: line.Words[0]}
			rest := line.Words[1:]
			if len(rest) > 0 && rest[0] != "from" {
				s.Name = rest[0]
				rest = rest[1:]
			}
			if len(rest) > 1 && rest[0] == "from" {
				s.From = rest[1]
			}
			all = append(all, s)
			continue
		}

		if len(all) > 0 {
			last := &all[len(all)-1]
			last.Lines = append(last.Lines, line)
		}
	}
	return all
}

// Parts cuts a configuration before the headings of backends. The parts have the same sections as
// the whole, apart from the numbers of their lines.
func Parts(text string) (parts []string) {
	start := 0
	at := 0
	continued := false
	for line := range strings.Lines(text) {
		if at > start && !continued && strings.HasPrefix(line, "backend ") {
			parts = append(parts, text[start:at])
			start = at
		}
		continued = strings.HasSuffix(strings.TrimRight(line, "\r\n"), `\`)
		at += len(line)
	}
	return append(parts, text[start:])
}

// isDirective reports whether the first word of a line is a directive although it is also the
// keyword of a section. Only three words can be both, and they count as directives if the line is
// indented. For all other keywords, the word alone decides, as in HAProxy.
func isDirective(raw, word string) bool {
	ambiguous := word == "cache" || word == "ring" || word == "acme"
	isIndented := strings.HasPrefix(raw, " ") || strings.HasPrefix(raw, "\t")
	return ambiguous && isIndented
}

// split splits a line into words as HAProxy does. A backslash escapes the next character, text in
// single quotes is literal, and $ in double quotes begins an environment variable.
func split(raw string) Line {
	var line Line
	var word strings.Builder
	inWord := false
	inDoubleQuotes := false
	flush := func() {
		if inWord {
			line.Words = append(line.Words, word.String())
		}
		word.Reset()
		inWord = false
	}

	for i := 0; i < len(raw); i++ {
		c := raw[i]
		switch {
		case c == '\\' && i+1 < len(raw):
			i++
			word.WriteByte(raw[i])
			inWord = true
		case c == '"':
			inDoubleQuotes = !inDoubleQuotes
			inWord = true
		case c == '$' && inDoubleQuotes:
			line.Opaque = true
			word.WriteByte(c)
		case inDoubleQuotes:
			word.WriteByte(c)
		case c == '\'':
			inWord = true
			for i++; i < len(raw) && raw[i] != '\''; i++ {
				word.WriteByte(raw[i])
			}
		case c == '#':
			flush()
			line.Comment = strings.TrimSpace(raw[i+1:])
			return line
		case c == ' ' || c == '\t':
			flush()
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	flush()
	return line
}

// Server is a server line, combined with the default-server lines before it.
type Server struct {
	Name     string
	Addr     netip.AddrPort // zero if it is not an IP address with a port
	ID       uint32         // 0 if it has none
	Weight   int
	Disabled bool
	Backup   bool
	Cookie   string   // value of the persistence cookie
	Options  []Option // all others
	Comment  string
	Opaque   bool // has variables or no IP address, so that it cannot be compared
}

// IsBackend reports whether the section has the servers of a backend of that name.
func (s Section) IsBackend(name string) bool {
	return (s.Kind == "backend" || s.Kind == "listen") && s.Name == name
}

// TakesName reports whether the section has a name that HAProxy 3.3 and later refuse for a backend.
func (s Section) TakesName(name string) bool {
	return s.Name == name && slices.Contains([]string{"backend", "listen", "frontend", "defaults", "log-forward"}, s.Kind)
}

// Servers returns the servers of a backend. Call Inherit first.
func Servers(backend Section) []Server {
	var defaults []string
	var all []Server
	for _, l := range backend.Lines {
		switch {
		case l.Is("default-server"):
			defaults = append(defaults, l.Words[1:]...)
		case l.Is("server") && len(l.Words) >= 3:
			all = append(all, parseServer(l, defaults))
		}
	}
	return all
}

// parseServer parses the line "server NAME ADDRESS OPTIONS...". defaults has the options of
// default-server, which those of the line override. A server whose address, id or weight cannot be
// parsed is Opaque.
func parseServer(l Line, defaults []string) Server {
	s := Server{Name: l.Words[1], Weight: 1, Comment: l.Comment, Opaque: l.Opaque}
	addr, err := netip.ParseAddrPort(l.Words[2])
	if err != nil || addr.Port() == 0 {
		s.Opaque = true
	} else {
		s.Addr = netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
	}

	for _, o := range options(slices.Concat(defaults, l.Words[3:])) {
		switch o.Name {
		case "id":
			id, err := strconv.ParseUint(o.Value, 10, 31)
			s.ID = uint32(id)
			s.Opaque = s.Opaque || err != nil
		case "weight":
			weight, err := strconv.Atoi(o.Value)
			s.Weight = weight
			s.Opaque = s.Opaque || err != nil
		case "cookie":
			s.Cookie = o.Value
		case "disabled":
			s.Disabled = true
		case "enabled":
			s.Disabled = false
		case "backup":
			s.Backup = true
		case "no-backup":
			s.Backup = false
		default:
			s.Options = append(s.Options, o)
		}
	}
	return s
}

// Defaults returns the defaults section that applies to backends in a file after this
// configuration: the last one, with the lines of the section that it refers to.
func Defaults(sections []Section) Section {
	var last Section
	named := map[string]Section{}
	for _, s := range sections {
		if s.Kind != "defaults" {
			continue
		}
		last = s
		if s.From != "" {
			last = s.Inherit(named[s.From])
		}
		named[s.Name] = last
	}
	return last
}

// Inherit returns the section with the lines of its defaults section.
func (s Section) Inherit(defaults Section) Section {
	s.Lines = append(slices.Clone(defaults.Lines), s.Lines...)
	return s
}

// Directive returns the words after the last directive of that name.
func (s Section) Directive(name string) []string {
	for _, l := range slices.Backward(s.Lines) {
		if l.Is(name) {
			return l.Words[1:]
		}
	}
	return nil
}

// Has reports whether a directive begins with the words.
func (s Section) Has(words ...string) bool {
	return slices.ContainsFunc(s.Lines, func(l Line) bool { return l.Is(words...) })
}

// Binds returns the TCP addresses at which the sections listen, if they have no variables.
func Binds(sections []Section) []netip.AddrPort {
	var all []netip.AddrPort
	for _, s := range sections {
		for _, l := range s.Lines {
			if !l.Is("bind") || len(l.Words) < 2 || l.Opaque {
				continue
			}
			for text := range strings.SplitSeq(l.Words[1], ",") {
				if at, ok := parseBind(text); ok {
					all = append(all, at)
				}
			}
		}
	}
	return all
}

// parseBind parses one address of a bind line, such as ":80", "*:80", ":::80" or
// "ipv4@10.0.0.1:80". It returns false for all but TCP addresses with one port.
func parseBind(text string) (netip.AddrPort, bool) {
	if family, rest, ok := strings.Cut(text, "@"); ok {
		if !slices.Contains([]string{"ipv4", "ipv6", "tcp", "tcp4", "tcp6"}, family) {
			return netip.AddrPort{}, false
		}
		text = rest
	}

	colon := strings.LastIndexByte(text, ':')
	if colon < 0 {
		return netip.AddrPort{}, false
	}
	host := text[:colon]
	switch {
	case host == "" || host == "*":
		host = "0.0.0.0"
	case strings.Contains(host, ":") && host[0] != '[': // IPv6 without brackets
		host = "[" + host + "]"
	}

	at, err := netip.ParseAddrPort(host + text[colon:])
	return at, err == nil && at.Port() != 0
}

// Keep says which parts of a server line require a reload.
type Keep int

// Values of Keep.
const (
	KeepAll     Keep = iota // all: each change requires a reload
	KeepOptions             // the options: servers are added, changed and deleted at runtime
	KeepNames               // the names, too: servers only change at runtime
)

// Managed says how to treat the servers of a backend.
type Managed struct {
	Keep Keep
	// Options are the configured options of all servers. They count even if there is no server.
	Options []string
}

// Structure returns a text with everything that requires a reload: all except comments, blanks and
// the servers of managed backends. The texts of consecutive sections add up. Their hash is saved, so
// another form would cause a reload after an upgrade.
func Structure(sections []Section, managed map[string]Managed) string {
	var text strings.Builder
	for _, s := range sections {
		fmt.Fprintf(&text, "%q %q %q\n", s.Kind, s.Name, s.From)

		// If servers change at runtime, only a part of each server line counts: its form.
		how := managed[s.Name]
		isBackend := s.Kind == "backend" || s.Kind == "listen"
		changesAtRuntime := isBackend && how.Keep != KeepAll
		var serverForms []string
		if changesAtRuntime {
			// A dummy server makes the configured options count even if the backend is empty.
			dummy := Line{Words: append([]string{"server", "", "127.0.0.1:1"}, how.Options...)}
			serverForms = []string{serverStructure(dummy, KeepOptions)}
		}
		for _, l := range s.Lines {
			if changesAtRuntime && l.Is("server") && len(l.Words) >= 3 {
				serverForms = append(serverForms, serverStructure(l, how.Keep))
			} else {
				fmt.Fprintf(&text, " %q\n", l.Words)
			}
		}

		// Write each distinct form of a server once, so that their number and order do not matter.
		slices.Sort(serverForms)
		for _, o := range slices.Compact(serverForms) {
			fmt.Fprintf(&text, " servers %s\n", o)
		}
	}
	return text.String()
}

// serverStructure returns the part of a server line that requires a reload.
func serverStructure(l Line, keep Keep) string {
	s := parseServer(l, nil)
	switch {
	case s.Opaque:
		return fmt.Sprintf("%q", l.Words)
	case keep == KeepNames:
		return fmt.Sprintf("%q %d %v %q %q", s.Name, s.ID, s.Backup, s.Cookie, s.Options)
	default:
		return fmt.Sprintf("%q", s.Options)
	}
}
