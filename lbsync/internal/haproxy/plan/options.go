package plan

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// resolving are options for servers with host names. Servers here have addresses, and HAProxy refuses
// these options for an added server.
var resolving = []string{"init-addr", "resolvers", "resolve-net", "resolve-opts", "resolve-prefer"}

// cancels maps each option that turns another one off to that other option. An added server gets
// neither of the two: HAProxy refuses most of these keys for it.
var cancels = map[string]string{
	"no-check":                "check",
	"no-ssl":                  "ssl",
	"no-check-ssl":            "check-ssl",
	"no-check-send-proxy":     "check-send-proxy",
	"no-agent-check":          "agent-check",
	"no-send-proxy":           "send-proxy",
	"no-send-proxy-v2":        "send-proxy-v2",
	"no-send-proxy-v2-ssl":    "send-proxy-v2-ssl",
	"no-send-proxy-v2-ssl-cn": "send-proxy-v2-ssl-cn",
	"no-tfo":                  "tfo",
	"ssl-reuse":               "no-ssl-reuse",
}

// runtimeOptions returns the options with which a server added at runtime behaves like the same server
// in the file. HAProxy completes the options of servers in its file: from default-server, which
// conf.Servers has applied, and with defaults that depend on other options. It does neither for an
// added server.
func runtimeOptions(s conf.Server, known Known) []conf.Option {
	all, plainCheck := effectiveOptions(s.Options)
	has := func(names ...string) bool {
		return slices.ContainsFunc(all, func(o conf.Option) bool { return slices.Contains(names, o.Name) })
	}
	add := func(name, value string) {
		if !has(name) {
			all = append(all, conf.Option{Name: name, Value: value})
		}
	}

	// Checks connect as clients do, unless they have a port or address of their own.
	if has("check") && !has("port", "addr") {
		if has("ssl") && !plainCheck {
			add("check-ssl", "")
		}
		if has("send-proxy", "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn") {
			add("check-send-proxy", "")
		}
	}
	if has("observe") { // otherwise the first error marks the server down
		add("error-limit", "10")
		add("on-error", "fail-check")
	}
	if limit, ok := s.Option("maxconn"); ok { // otherwise the limit depends on the load of the backend
		add("minconn", limit.Value)
	}
	if !known.keepsIdleConns() { // otherwise each request opens a new connection
		add("pool-purge-delay", "5s")
		add("pool-max-conn", "-1")
	}
	if s.Cookie != "" {
		add("cookie", s.Cookie)
	}
	return all
}

// effectiveOptions returns the options without those for host names, those that turn an earlier one
// off, and those that were turned off. plainCheck reports that no-check-ssl is in effect, so that
// checks use no TLS even with the option ssl.
func effectiveOptions(options []conf.Option) (all []conf.Option, plainCheck bool) {
	for _, o := range options {
		switch o.Name {
		case "no-check-ssl":
			plainCheck = true
		case "check-ssl":
			plainCheck = false
		}

		turnsOff := cancels[o.Name]
		if o.Name == "port" && o.Value == "0" {
			turnsOff = "port"
		}
		if turnsOff != "" {
			all = slices.DeleteFunc(all, func(earlier conf.Option) bool { return earlier.Name == turnsOff })
		} else if !slices.Contains(resolving, o.Name) {
			all = append(all, o)
		}
	}
	return all, plainCheck
}

// words returns the address and the options of the command that adds the server.
func words(s conf.Server, options []conf.Option) []string {
	all := []string{s.Addr.String()}
	if s.ID != 0 {
		all = append(all, "id", fmt.Sprint(s.ID))
	}
	all = append(all, "weight", fmt.Sprint(s.Weight))
	for _, o := range options {
		all = append(all, o.Words()...)
	}
	if s.Backup {
		all = append(all, "backup")
	}
	return all
}
