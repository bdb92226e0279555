package cli

import (
	"strings"

	"github.com/gossip/gossip/agent/x/suggest"
)

// replacements has what to use in place of commands and options that do not exist.
var replacements = map[string]string{
	// Consul has these.
	"catalog": "use '" +
		suggest.Command("gossip service ls -all") + "' for services, and '" +
		suggest.Command("gossip members") + "' for nodes",
	"maint":    "use '" + suggest.Command("gossip service maintenance [ID] on|off") + "'",
	"validate": "use '" + suggest.Command("gossip agent -check -config-dir DIR") + "'",
	"agent -dev": "for a local agent that saves nothing, use '" +
		suggest.Command("gossip agent -data-dir=") + "'",
	"event -name": "the name is an argument, as in '" +
		suggest.Command("gossip event NAME [PAYLOAD]") + "'",
	"kv get -recurse": "use '" + suggest.Command("gossip kv ls PREFIX") + "' for keys, or '" +
		suggest.Command("gossip kv export PREFIX") + "' for values",
}

// flagReplacement returns the hint for the first option in args that has one, or "".
func flagReplacement(command string, args []string) string {
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if !strings.HasPrefix(arg, "-") {
			continue
		}

		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if hint, found := replacements[command+" -"+name]; found {
			return hint
		}
	}
	return ""
}
