package main

import (
	"path"
	"slices"
	"strings"
)

// procedure is something that the manual tells an operator to do.
type procedure struct {
	name, title string
	// require changes a fleet so that the procedure makes sense on it. Optional.
	require func(*fleet)
	// run takes the steps. It judges nothing: the oracle does, during the steps and after them.
	run func(*drill)
	// ways are the ways to deploy that the procedure applies to. Other procedures have none.
	ways []way
}

var (
	allWays     = []way{byRollout, byUpdate, byEntry, byModule, byDeploy}
	byKey       = []way{byRollout, byEntry, byDeploy}
	deployFirst = []way{byDeploy, byRollout, byEntry}
	onlyRollout = []way{byRollout}
)

var procedures = []procedure{
	{"add-hosts", "add hosts", small, addHosts, nil},
	{"remove-hosts", "remove one host, or most", large, removeHosts, nil},
	{"replace-hosts", "replace one host, or most", nil, replaceHosts, nil},
	{"restart-hosts", "restart all agents", nil, restartHosts, nil},
	{"restart-at-once", "restart the agents of ten hosts at once, also as in an upgrade", tenHosts, restartAtOnce, nil},

	{"restart-seeds", "restart one seed, or all", nil, restartSeeds, nil},
	{"rebuild-seeds", "rebuild one seed, or all, with empty disks", nil, rebuildSeeds, nil},
	{"replace-seeds", "replace one seed, or all, by new hosts", small, replaceSeeds, nil},

	{"change-address", "change the address of a host", nil, changeAddress, nil},
	{"change-name", "change the name of one host, or of all", withDisks, changeName, nil},
	{"clone", "start hosts from an image of a member", both(small, withDisks), cloneHost, nil},
	{"move", "move hosts to another cluster", small, moveHosts, nil},
	{"part", "part two clusters that were merged", forParting, partClusters, nil},

	{"name", "give a running cluster a name", func(f *fleet) { f.named = false }, nameCluster, nil},
	{"encrypt", "encrypt a running cluster", func(f *fleet) {
		f.keyed = false
		f.keyInSettings = false
	}, encryptCluster, nil},
	{"rotate-key", "replace the key", forRotation, rotateKey, nil},
	{"rotate-tokens", "replace the tokens", func(f *fleet) { f.tokens = true }, rotateTokens, nil},
	{"rotate-certificates", "replace all certificates and their authority", func(f *fleet) {
		f.tls = true
	}, rotateCertificates, nil},

	{"invited-new", "start new hosts that reach only each other", both(small, forCuts), startApart, nil},
	{"invited-seeds", "rebuild all seeds, which then reach only each other", both(large, forCuts), rebuildApart, nil},
	{"invited-founder", "rebuild the founder, the only seed, which then reaches no host", forFounder, rebuildApart, nil},
	{"invited-outlive", "replace all seeds, and let each host restart, or leave and return", forOutliving, outliveSeeds, nil},
	{"invited-upgrade", "upgrade an encrypted cluster, and invite a host", forUpgrade, upgradeAndInvite, nil},
	{"restore", "restore a backup into the running cluster, and after the loss of all hosts", forTokens, restoreAll, nil},
	{"revoke-token", "revoke a token of the cluster", forTokens, revokeToken, nil},

	{"deploy-good", "deploy a good release", nil, deployGood, allWays},
	{"deploy-sticky", "deploy a good release to hosts with sticky sessions", sticky, deployGood, allWays},
	{"deploy-staging", "deploy beside a host of another role", both(threeWebs, withStaging), deployGood, []way{byModule}},
	{"deploy-failover", "deploy with a failover rule", withFailover, deployFailover, allWays},
	{"deploy-fix", "deploy a fix during a failover", forFix, deployFix, allWays},
	{"deploy-no-agent", "deploy while the agent of the load balancer is down", twoWebs, deployWithoutEdgeAgent, allWays},
	{"deploy-no-balancer", "deploy while the load balancer is dead", twoWebs, deployWithoutEdge, allWays},

	{"deploy-bad", "deploy a release that makes a check worse", nil, deployBad, allWays},
	{
		"deploy-late", "deploy a release that breaks during the watch",
		quickDrains, deployLate, []way{byRollout, byModule, byEntry, byDeploy},
	},
	{"deploy-lagging", "deploy a release that breaks during the next wave", threeWebs, deployLagging, []way{byModule}},
	{"deploy-errors", "deploy a release that fails or drops some requests", forErrors, deployErrors, deployFirst},
	{"deploy-timeout", "deploy with a handler under sudo that exceeds its time", forTimeout, deployTimeout, byKey},

	{
		"deploy-interrupt", "interrupt a deploy, and repeat or revert it",
		twoWebs, deployInterrupt, []way{byEntry, byRollout, byModule, byDeploy},
	},
	{"deploy-restore", "restore a backup beside a deployed key", twoWebs, deployRestore, onlyRollout},

	{"loss-gradual", "switch most hosts off, one by one", nil, loseGradually, nil},
	{"loss-sudden", "cut the power of most hosts, and remove them or let them return", nil, loseSuddenly, nil},
	{"loss-failover", "switch all instances off, with a failover rule", allOrMost, loseAllInstances, nil},
	{"loss-minimum", "switch most hosts off, with a failover rule that has a minimum", fourWebs, loseBelowMinimum, nil},
	{"loss-other-site", "switch most hosts off in the site that has the traffic", smallSite, loseInOtherSite, nil},
	{"loss-port-drop", "drop the gossip port for a minority", withFirewall, closePort("drop"), nil},
	{"loss-port-reject", "reject the gossip port for a minority", withFirewall, closePort("reject"), nil},
	{"loss-port-keep", "close the gossip port while gossip-lbsync keeps servers", keepingServers, closePort("drop", "reject"), nil},
	{"loss-partition", "cut a minority off", forPartition, partition, nil},
	{"loss-network", "take the network of one host down", forLostNetwork, loseNetwork, nil},
	{"loss-primary", "start a former primary after a power cut", withPrimary, losePrimary, nil},
	{"loss-join", "start a new or failed host that changes a tag at once", withJoinHandlers, joinWithTag, nil},

	{"site-link", "link a site, and fail over", smallSite, linkSites, nil},
	{"site-rename", "rename a site, and fail over", smallSite, renameSite, nil},
	{"site-remove", "remove a site", smallSite, removeSite, nil},
	{"site-failover", "fail over and back", smallSite, failOverAndBack, nil},
	{"site-overlap", "fail over to a site with the same private addresses", overlapping, linkEqualAddresses, nil},
}

func findProcedure(name string) (procedure, bool) {
	i := slices.IndexFunc(procedures, func(p procedure) bool { return p.name == name })
	if i < 0 {
		return procedure{}, false
	}
	return procedures[i], true
}

// procedureNames returns the names that match one of a list of patterns, such as loss-*,site-*. "" matches all.
func procedureNames(patterns string) (names []string) {
	for _, p := range procedures {
		if patterns == "" || slices.ContainsFunc(strings.Split(patterns, ","), p.matches) {
			names = append(names, p.name)
		}
	}
	return names
}

func (p procedure) matches(pattern string) bool {
	matches, _ := path.Match(pattern, p.name) // a bad pattern matches none
	return matches
}

func (p procedure) losesHosts() bool { return p.matches("loss-*") || p.matches("site-*") }

// fixedSeeds returns the number of fixed drills. The two basic deploys run in all ways. Most other
// procedures run once, because all fixed drills share a few minutes.
func (p procedure) fixedSeeds() uint64 {
	if p.ways != nil && p.require == nil {
		return uint64(len(p.ways))
	}
	// restore runs on a new host and on hosts that wait; restart-at-once with HAProxy and with
	// nginx.
	if p.name == "restore" || p.name == "restart-at-once" {
		return 2
	}
	return 1
}

// small leaves room for the hosts that a procedure adds.
func small(f *fleet) { f.webs = 2 }

func large(f *fleet) { f.webs = 4 }

// withDisks lets the entries survive a stop of all agents.
func withDisks(f *fleet) {
	if !f.keepsData() {
		f.storage = persistent
	}
}

func both(a, b func(*fleet)) func(*fleet) {
	return func(f *fleet) {
		a(f)
		b(f)
	}
}
