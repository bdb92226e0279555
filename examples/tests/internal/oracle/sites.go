package oracle

import (
	"slices"
	"time"
)

// Rule records that a failover rule with this minimum is meant to work from now on. 0 is no rule.
func (o *Oracle) Rule(minimum int, now time.Time) {
	defer o.lock()()
	o.losses.minimum = minimum
	o.postponeRule(now.Add(Failover))
}

// RuleDue returns the time from which clients must get the site that the rule selects.
func (o *Oracle) RuleDue() time.Time {
	defer o.lock()()
	return o.losses.ruleDue
}

// Exposed records the address at which other sites reach a host.
func (o *Oracle) Exposed(id, addr string) {
	defer o.lock()()
	o.host(id).wan = addr
}

// Drains records that the operator is about to drain a host, or to end its drain.
func (o *Oracle) Drains(id string, on bool, now time.Time) {
	defer o.lock()()
	o.host(id).drained = on
	o.losses.lastStep = now
	if on {
		o.postponeRule(now.Add(Failover))
		return
	}
	o.losses.repairDue = now.Add(Change)
	o.postponeRule(now.Add(returnAfter + Failover))
}

// servingCluster returns the cluster that the failover rule selects.
func (o *Oracle) servingCluster() string {
	local := len(o.working(o.localCluster))
	if local < o.losses.minimum && len(o.working(o.backupCluster)) > local {
		return o.backupCluster
	}
	return o.localCluster
}

func (o *Oracle) ruleApplies(t time.Time) bool {
	return o.losses.minimum > 0 && t.After(o.losses.ruleDue)
}

// gatewayMissing reports whether edge, the only gateway, has not found its cluster since a restart.
// The other agents then skip the site, and the load balancer keeps the site that it had.
func (o *Oracle) gatewayMissing() bool {
	edge := o.hosts[o.losses.edge]
	return edge != nil && edge.seedless && !edge.joined
}

// judgeQuery requires that web.query has exactly the working instances of the site that the
// failover rule selects. It judges only agents in the load balancer's cluster, once the rule has
// had its time.
func (o *Oracle) judgeQuery(id string, a Answer) *Finding {
	if o.hosts[id].Cluster != o.localCluster || !o.ruleApplies(a.Asked) {
		return nil
	}

	site := o.servingCluster()
	if o.gatewayMissing() {
		site = o.localCluster // without a gateway, the agents skip the other site
	}
	var want []string
	for _, other := range o.working(site) {
		addr := o.hosts[other].Addr
		if wan := o.hosts[other].wan; wan != "" {
			addr = wan
		}
		want = append(want, addr)
	}
	slices.Sort(want)

	got := slices.Sorted(slices.Values(a.Query))
	// An agent that reaches no member and no site may still list the hosts that lost power together
	// with half of the cluster or more, until force-leave removes them. So ignore their addresses.
	if o.gatewayMissing() && !o.reachesOthers(id, a.Asked) {
		for _, held := range o.hostsWhere(site, func(_ string, h *host) bool { return h.inMassLoss && !h.removed }) {
			got = without(got, o.hosts[held].Addr)
		}
	}
	if !slices.Equal(got, want) {
		return newFinding(WrongSite, id, "has %v for web.query, not %v of %s", a.Query, want, site)
	}
	return nil
}

// judgeSite judges a request by the failover rule. Lost local hosts do not excuse its failure.
func (o *Oracle) judgeSite(start time.Time, id string, err error) *Finding {
	site := o.servingCluster()
	switch {
	case !o.ruleApplies(start):
		// There is no rule, or it still has time to take effect.
	case err != nil && site == o.backupCluster:
		return newFinding(FailedRequest, "the load balancer", "failed although %s should have the traffic: %v", site, err)
	case err == nil && o.host(id).Cluster != site && !o.gatewayMissing():
		return newFinding(WrongSite, id, "served a request although %s should have the traffic", site)
	}
	return nil
}
