package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	checkSites    = "sites"
	checkFailover = "failover"
)

// ExamineSite returns the findings about another site. A site that is not up is a fault. While it is
// up, each problem of a gateway is a warning, unless the gateway also lists it in Faults: then the
// present connection works, but the next one will fail.
func ExamineSite(site api.Site) (found []api.Finding) {
	if site.State != api.SiteUp {
		return []api.Finding{{
			Check: checkSites,
			Level: api.LevelFault,
			Code:  codes.SiteDown,
			Text:  fmt.Sprintf("%s is %s: %s", site.Name, site.State, site.Problem),
			Remedy: "`" + suggest.Command("gossip sites") + "` shows each gateway; " +
				"if the site is no longer needed, remove its block, or run `" +
				suggest.Command("gossip sites rm") + "`",
		}}
	}

	for _, g := range site.Gateways {
		for _, problem := range g.Problems {
			f := api.Finding{
				Check:  checkSites,
				Level:  api.LevelWarn,
				Code:   codes.GatewayProblem,
				Text:   fmt.Sprintf("%s is up, but gateway %s: %s", site.Name, g.Node, problem),
				Remedy: "repair it before the other gateways or addresses fail",
			}
			if slices.Contains(g.Faults, problem) {
				f.Level = api.LevelFault
				f.Remedy = "repair it before an agent of the link restarts, and run `" +
					suggest.Command("gossip reload") + "` on the gateway"
			}
			found = append(found, f)
		}
	}
	if len(found) > 0 {
		return found
	}

	return []api.Finding{{
		Check: checkSites,
		Level: api.LevelOK,
		Text: fmt.Sprintf("%s is up: %d instances, round trip %v",
			site.Name, site.Instances, time.Duration(site.RoundTrip).Round(100*time.Microsecond)),
	}}
}

// ExamineRules returns a finding for each problem of a failover rule, or one for all rules.
func ExamineRules(checks []api.FailoverCheck) (found []api.Finding) {
	for _, c := range checks {
		for _, text := range c.Warnings() {
			found = append(found, api.Finding{
				Check: checkFailover,
				Level: c.Level,
				Code:  codes.FailoverRule,
				Text:  text,
				Remedy: "repair the link or the other site, or change the rule; then run `" +
					suggest.Command("gossip failover check") + "`",
			})
		}
	}
	if len(found) == 0 && len(checks) > 0 {
		return []api.Finding{{Check: checkFailover, Level: api.LevelOK, Text: "all rules can work"}}
	}
	return found
}

// datacenter reports a member that answers under another name of the site.
func (m *Member) datacenter(self Local) []api.Finding {
	if m.Health.Datacenter == self.Datacenter {
		return nil
	}
	return []api.Finding{{
		Check:  checkSites,
		Level:  api.LevelFault,
		Code:   codes.DatacenterDiffers,
		Text:   fmt.Sprintf("it has the datacenter %.64q, and this agent %q", m.Health.Datacenter, self.Datacenter),
		Remedy: "set the same datacenter on all agents of the cluster, and restart those that differ",
	}}
}
