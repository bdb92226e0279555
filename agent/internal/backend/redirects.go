package backend

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// examineRedirects reports the services of the cluster whose checks pass with only a redirect.
func examineRedirects(snap *view.Snapshot) (found []api.Finding) {
	hosts := map[string][]string{}
	for _, m := range snap.Members {
		for _, i := range m.Registered {
			if m.Status == view.StatusAlive && i.Detail != nil && i.Detail.Redirected {
				hosts[i.Name] = append(hosts[i.Name], m.Name)
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		where := phrase.Some(slices.Compact(hosts[name]))
		found = append(found, api.Finding{
			Check:   "services",
			Level:   api.LevelWarn,
			Code:    codes.CheckRedirected,
			Subject: name,
			Text:    fmt.Sprintf("the check of %s on %s gets a redirect to another host, and does not follow it", name, where),
			Remedy: "run '" +
				suggest.Command("gossip service init") +
				"' there with -check https://NAME/PATH, or check a path that does not redirect",
		})
	}
	return found
}
