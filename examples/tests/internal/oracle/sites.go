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
	o.host(id).drained, o.losses.step = on, now
	if on {
		o.postponeRule(now.Add(Failover))
		return
	}
	o.losses.calm = now.Add(Change)
	o.postponeRule(now.Add(returnAfter + Failover))
}

// serving returns the cluster that the failover rule selects.
func (o *Oracle) serving() string {
	local := len(o.working(o.balanced))
	if local < o.losses.minimum && len(o.working(o.backup)) > local {
		return o.backup
	}
	return o.balanced
}

func (o *Oracle) ruleApplies(t time.Time) bool {
	return o.losses.minimum > 0 && t.After(o.losses.ruleDue)
}

// unlinked reports whether edge, the only gateway, has not found its cluster since a restart. The other
// agents then skip the site, and the load balancer keeps the site that it had.
func (o *Oracle) unlinked() bool {
	edge := o.hosts[o.losses.edge]
	return edge != nil && edge.seedless && !edge.joined
}

// judgeQuery requires exactly the working instances of the site that the rule selects.
func (o *Oracle) judgeQuery(id string, a Answer) *Finding {
	if o.hosts[id].Cluster != o.balanced || !o.ruleApplies(a.Asked) {
		return nil
	}
	var want []string
	site := o.serving()
	if o.unlinked() {
		site = o.balanced
	}
	for _, other := range o.working(site) {
		addr := o.hosts[other].Addr
		if wan := o.hosts[other].wan; wan != "" {
			addr = wan
		}
		want = append(want, addr)
	}
	slices.Sort(want)
	got := slices.Sorted(slices.Values(a.Query))
	if o.unlinked() && len(without(o.neighbours(id, a.Asked), id)) == 0 { // it reaches no member and no site
		for _, held := range o.where(site, func(_ string, h *host) bool { return h.sudden && !h.removed }) {
			got = without(got, o.hosts[held].Addr)
		}
	}
	if !slices.Equal(got, want) {
		return found(WrongSite, id, "has %v for web.query, not %v of %s", a.Query, want, site)
	}
	return nil
}

// judgeSite judges a request by the failover rule. Lost local hosts do not excuse its failure.
func (o *Oracle) judgeSite(start time.Time, id string, err error) *Finding {
	switch site := o.serving(); {
	case !o.ruleApplies(start):
	case err != nil && site == o.backup:
		return found(FailedRequest, "the load balancer", "failed although %s should have the traffic: %v", site, err)
	case err == nil && o.host(id).Cluster != site && !o.unlinked():
		return found(WrongSite, id, "served a request although %s should have the traffic", site)
	}
	return nil
}
