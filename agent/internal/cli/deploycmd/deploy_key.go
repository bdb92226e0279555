package deploycmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// otherKeysText names the deploy keys that hosts accept besides the one that signed the release. An
// old key gives root access to these hosts until it is removed. The text is for standard error,
// because scripts read the table.
func otherKeysText(s api.DeployStatus) string {
	present := bundle.ID{Files: s.Files}.Key()
	if present == "" {
		return ""
	}

	hostsOf := map[string][]string{}
	for _, h := range s.Hosts {
		if h.Accepts != nil {
			for _, key := range h.Accepts.Keys {
				hostsOf[key] = append(hostsOf[key], h.Name)
			}
		}
	}
	delete(hostsOf, present)

	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(hostsOf)) {
		fmt.Fprintf(&b, "The key %s has not signed this release, but is accepted on %s. ",
			output.Clean(key), output.Clean(phrase.Some(hostsOf[key])))
		fmt.Fprintf(&b, "If it is an old key, run '%s' there.\n",
			suggest.Command("gossip service init", phrase.Argument(s.Service, "NAME"),
				"-remove-key", phrase.Argument(key, "ID")))
	}
	return b.String()
}
