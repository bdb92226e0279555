package conf

import "slices"

// Option is a keyword of a server line with its value, if it has one.
type Option struct{ Name, Value string }

// takesValue are the keywords of a server line with a value, up to HAProxy 3.4.
var takesValue = map[string]bool{
	"addr":                 true,
	"agent-addr":           true,
	"agent-inter":          true,
	"agent-port":           true,
	"agent-send":           true,
	"alpn":                 true,
	"ca-file":              true,
	"cc":                   true,
	"check-alpn":           true,
	"check-pool-conn-name": true,
	"check-proto":          true,
	"check-sni":            true,
	"ciphers":              true,
	"ciphersuites":         true,
	"client-sigalgs":       true,
	"cookie":               true,
	"crl-file":             true,
	"crt":                  true,
	"curves":               true,
	"downinter":            true,
	"error-limit":          true,
	"fall":                 true,
	"fastinter":            true,
	"guid":                 true,
	"hash-key":             true,
	"id":                   true,
	"idle-ping":            true,
	"init-addr":            true,
	"init-state":           true,
	"inter":                true,
	"interface":            true,
	"log-bufsize":          true,
	"log-proto":            true,
	"max-reuse":            true,
	"maxconn":              true,
	"maxqueue":             true,
	"minconn":              true,
	"namespace":            true,
	"npn":                  true,
	"observe":              true,
	"on-error":             true,
	"on-marked-down":       true,
	"on-marked-up":         true,
	"pool-conn-name":       true,
	"pool-low-conn":        true,
	"pool-max-conn":        true,
	"pool-purge-delay":     true,
	"port":                 true,
	"proto":                true,
	"proxy-v2-options":     true,
	"redir":                true,
	"resolve-net":          true,
	"resolve-opts":         true,
	"resolve-prefer":       true,
	"resolvers":            true,
	"rise":                 true,
	"shard":                true,
	"sigalgs":              true,
	"slowstart":            true,
	"sni":                  true,
	"socks4":               true,
	"source":               true,
	"ssl-max-ver":          true,
	"ssl-min-ver":          true,
	"tcp-md5sig":           true,
	"tcp-ut":               true,
	"track":                true,
	"usesrc":               true,
	"verify":               true,
	"verifyhost":           true,
	"weight":               true,
	"ws":                   true,
}

// options parses the words after the address of a server.
func options(words []string) []Option {
	var all []Option
	for i := 0; i < len(words); i++ {
		o := Option{Name: words[i]}
		if takesValue[o.Name] && i+1 < len(words) {
			i++
			o.Value = words[i]
		}
		all = append(all, o)
	}
	return all
}

// Words returns the option as in the file.
func (o Option) Words() []string {
	if takesValue[o.Name] {
		return []string{o.Name, o.Value}
	}
	return []string{o.Name}
}

// Option returns the last option of that name, which is the effective one.
func (s Server) Option(name string) (Option, bool) {
	for _, o := range slices.Backward(s.Options) {
		if o.Name == name {
			return o, true
		}
	}
	return Option{}, false
}

// on reports whether an option without value is on. The last of NAME and no-NAME is effective.
func (s Server) on(name string) bool {
	for _, o := range slices.Backward(s.Options) {
		switch o.Name {
		case name:
			return true
		case "no-" + name:
			return false
		}
	}
	return false
}

// Checked reports whether HAProxy checks the server's health.
func (s Server) Checked() bool { return s.on("check") }

// Agent reports whether an agent on the server controls its state and weight (agent-check).
func (s Server) Agent() bool { return s.on("agent-check") }

// TLS reports whether HAProxy connects to the server with TLS.
func (s Server) TLS() bool { return s.on("ssl") }

// DefaultServer returns a server with these options at the end of a section.
func DefaultServer(section Section, options ...string) Server {
	section.Lines = append(slices.Clip(section.Lines), Line{Words: append([]string{"server", "", ""}, options...)})
	servers := Servers(section)
	return servers[len(servers)-1]
}

// InheritedChecks returns the options of default-server in a section that change where or how the
// health of its servers is tested.
func InheritedChecks(section Section) (all []Option) {
	s := DefaultServer(section)
	for _, name := range []string{"port", "addr", "track", "observe"} {
		if o, ok := s.Option(name); ok && o.Value != "0" && o.Value != "none" {
			all = append(all, o)
		}
	}
	for _, name := range []string{"check-ssl", "agent-check"} {
		if s.on(name) {
			all = append(all, Option{Name: name})
		}
	}
	return all
}
