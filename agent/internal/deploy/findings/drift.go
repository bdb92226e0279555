package findings

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// addDrift adds one warning for each way in which hosts differ from a new host with the same
// release. It ignores recent drift, and hosts that are down or in maintenance.
func (l *list) addDrift(s api.DeployStatus) {
	var found []api.Drift
	hosts := map[string][]string{} // by the text
	for _, h := range s.Hosts {
		for _, d := range h.Drift() {
			recent := time.Duration(d.Age) < differenceGrace
			if h.State.LeftOut() || recent || slices.Contains(hosts[d.Text], h.Name) {
				continue
			}
			if hosts[d.Text] == nil {
				found = append(found, d)
			}
			hosts[d.Text] = append(hosts[d.Text], h.Name)
		}
	}

	for _, d := range found {
		if d.Repairable() {
			d.Remedy = repairAdvice(s)
		}
		where := phrase.Some(hosts[d.Text])
		l.Add("service "+s.Service+" has a problem with "+d.Part+" on "+where, s.Service,
			problems.NewFinding(api.LevelWarn, codes.Drift, checkDeploys, d.Remedy, "%s on %s: %s", s.Service, where, d.Text))
	}
}
