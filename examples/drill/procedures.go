package main

import (
	"path"
	"slices"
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
	allWays     = []way{byRollout, byUpdate, byEntry, byModule}
	byKey       = []way{byRollout, byEntry}
	onlyRollout = []way{byRollout}
)

var procedures = []procedure{
	{"add-hosts", "add hosts", small, addHosts, nil},
	{"remove-hosts", "remove one host, or most", large, removeHosts, nil},
	{"replace-hosts", "replace one host, or most", nil, replaceHosts, nil},
	{"restart-hosts", "restart all agents", nil, restartHosts, nil},

	{"restart-seeds", "restart one seed, or all", nil, restartSeeds, nil},
	{"rebuild-seeds", "rebuild one seed, or all, with empty disks", nil, rebuildSeeds, nil},
	{"replace-seeds", "replace one seed, or all, by new hosts", small, replaceSeeds, nil},

	{"change-address", "change the address of a host", nil, changeAddress, nil},
	{"change-name", "change the name of one host, or of all", withDisks, changeName, nil},
	{"clone", "start hosts from an image of a member", both(small, withDisks), cloneHost, nil},
	{"move", "move hosts to another cluster", small, moveHosts, nil},
	{"part", "part two clusters that were merged", forParting, partClusters, nil},

	{"name", "give a running cluster a name", func(f *fleet) { f.named = false }, nameCluster, nil},
	{"encrypt", "encrypt a running cluster", func(f *fleet) { f.keyed, f.keyInSettings = false, false }, encryptCluster, nil},
	{"rotate-key", "replace the key", func(f *fleet) { f.keyed = true }, rotateKey, nil},
	{"rotate-tokens", "replace the tokens", func(f *fleet) { f.tokens = true }, rotateTokens, nil},
	{"rotate-certificates", "replace all certificates and their authority", func(f *fleet) { f.tls = true }, rotateCertificates, nil},

	{"deploy-good", "deploy a good release", nil, deployGood, allWays},
	{"deploy-sticky", "deploy a good release to hosts with sticky sessions", sticky, deployGood, allWays},
	{"deploy-standby", "deploy to a primary and its standbys", withStandbys, deployStandby, byKey},
	{"deploy-staging", "deploy beside a host of another role", both(threeWebs, withStaging), deployGood, []way{byModule}},
	{"deploy-scale-out", "add a host with an old image during a deploy", forScalingOut, deployScaleOut, byKey},
	{"deploy-scale-in", "remove a host during a deploy", threeWebs, deployScaleIn, byKey},
	{"deploy-last-host", "drain the canary of two hosts", twoWebs, deployLastHost, byKey},
	{"deploy-failover", "deploy with a failover rule", withFailover, deployFailover, allWays},
	{"deploy-fix", "deploy a fix during a failover", forFix, deployFix, allWays},
	{"deploy-no-agent", "deploy while the agent of the load balancer is down", twoWebs, deployWithoutEdgeAgent, allWays},
	{"deploy-no-balancer", "deploy while the load balancer is dead", twoWebs, deployWithoutEdge, allWays},

	{"deploy-bad", "deploy a release that makes a check worse", nil, deployBad, allWays},
	{"deploy-late", "deploy a release that breaks during the watch", quickDrains, deployLate, []way{byRollout, byModule, byEntry}},
	{"deploy-lagging", "deploy a release that breaks during the next wave", threeWebs, deployLagging, []way{byModule}},
	{"deploy-errors", "deploy a release that fails half of the requests", forErrors, deployErrors, byKey},
	{"deploy-database", "lose the database of all hosts during a watch", forDatabase, deployDatabase, byKey},
	{"deploy-timeout", "deploy with a handler under sudo that exceeds its time", forTimeout, deployTimeout, byKey},

	{"deploy-interrupt", "interrupt a deploy, and repeat or revert it", twoWebs, deployInterrupt, []way{byEntry, byRollout, byModule}},
	{"deploy-revert", "revert a bad release that is paused", both(twoWebs, pausing), deployRevert, []way{byEntry}},
	{"deploy-rename", "rename the resource of the release", twoWebs, deployRename, []way{byEntry}},
	{"deploy-abort", "abort a rollout", twoWebs, deployAbort, byKey},
	{"deploy-abort-first", "abort the first rollout of a key", both(twoWebs, withoutKey), deployAbort, onlyRollout},
	{"deploy-freeze", "freeze the entries during a rollout", twoWebs, deployFreeze, onlyRollout},
	{"deploy-approve", "approve the first wave, and undo the release", twoWebs, deployApprove, byKey},
	{"deploy-protected", "write a protected key without a rollout", both(twoWebs, protecting), deployProtected, onlyRollout},
	{"deploy-restore", "restore a backup beside a deployed key", twoWebs, deployRestore, onlyRollout},
}

func findProcedure(name string) (procedure, bool) {
	i := slices.IndexFunc(procedures, func(p procedure) bool { return p.name == name })
	if i < 0 {
		return procedure{}, false
	}
	return procedures[i], true
}

// procedureNames returns the names that match a pattern such as deploy-*. "" matches all.
func procedureNames(pattern string) (names []string) {
	for _, p := range procedures {
		if matches, _ := path.Match(pattern, p.name); matches || pattern == "" { // a bad pattern matches none
			names = append(names, p.name)
		}
	}
	return names
}

// fixedSeeds returns the number of fixed drills. The two basic deploys run in all ways. Other deploys
// run once, in their first way, because all fixed drills share a few minutes.
func (p procedure) fixedSeeds() uint64 {
	switch {
	case p.ways == nil:
		return 2
	case p.require == nil:
		return uint64(len(p.ways))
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

func both(a, b func(*fleet)) func(*fleet) { return func(f *fleet) { a(f); b(f) } }
