package setup

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/access"
)

const settingsHead = "# Written by 'gossip init' or 'gossip join'. The other files in this directory override these settings.\n"

// setting is a key with a text. As a change, the text "" removes the key.
type setting struct{ key, value string }

// options returns the settings that the options change.
func (h host) options(opts Options) (list []setting) {
	for _, o := range []struct{ key, given, present string }{
		{"node_name", opts.Node, h.cfg.NodeName},
		{"bind", opts.Bind, h.cfg.Bind},
		{"advertise", opts.Advertise, h.cfg.Advertise},
	} {
		if o.given != "" && o.given != o.present {
			list = append(list, setting{o.key, o.given})
		}
	}
	return list
}

// firstRun reports whether this run chooses the access rules. A new service also gets them if an
// earlier run with NoStart has written settings without any.
func (h host) firstRun() bool { return h.settings == "" || h.service.missing }

// knowsOperators reports whether the agent can distinguish operators from other local users: by
// their group, or by the local token of an installed service.
func (h host) knowsOperators() bool { return h.operators != "" || h.installer != nil }

// settingsText returns the new text of the settings file. It keeps the present lines, adds defaults
// for settings that no file has, and applies the changed settings.
func (h host) settingsText(changed []setting) string {
	text := h.settings

	lineOf := func(key string) *regexp.Regexp { return regexp.MustCompile(`(?m)^[ \t]*` + key + `[ \t]*=.*\n?`) }

	// put replaces the line of a key, or appends one.
	put := func(key, value string) {
		line := key + " = " + value + "\n"
		old := lineOf(key)
		switch {
		case old.MatchString(text):
			text = old.ReplaceAllLiteralString(text, line)
		case strings.HasSuffix(text, "\n"):
			text += line
		default:
			text += "\n" + line
		}
	}
	putDefault := func(key, value string) {
		if h.origins[key] == "" {
			put(key, value)
		}
	}

	if text == "" {
		text = settingsHead
	}
	putDefault("invitation_file", strconv.Quote(h.paths.invitation))
	putDefault("data_dir", strconv.Quote(h.paths.dataDir))
	putDefault("keyring_file", strconv.Quote(h.paths.keyring))

	// Only the first run sets these. Later, a missing line is the choice of the operator.
	if h.firstRun() {
		putDefault("cluster_tokens", "true")
		if h.knowsOperators() && h.cfg.RPCAuth == "" { // rpc_auth is stricter
			if h.operators != "" {
				putDefault("admin_group", strconv.Quote(h.operators))
			}
			putDefault("default_level", strconv.Quote(access.Discover))
		}

		// dnsmasq passes the agent's cookie on, and c-ares then drops its replies for other names.
		// The default prevents that only for a dnsmasq on this host. An agent that has run keeps its
		// cookies: a running c-ares that has one would drop its replies, for 112 s in a test.
		if !h.agentHasRun && h.origins["dns_cookie_file"] == "" {
			putDefault("dns_cookies", `"off"`)
		}
	}

	for _, s := range changed {
		if s.value == "" {
			text = lineOf(s.key).ReplaceAllLiteralString(text, "")
		} else {
			put(s.key, strconv.Quote(s.value))
		}
	}
	return text
}
