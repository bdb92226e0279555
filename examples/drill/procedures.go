package main

import "slices"

// procedure is something that the manual tells an operator to do.
type procedure struct {
	name, title string
	// require changes a fleet so that the procedure makes sense on it. Optional.
	require func(*fleet)
	// run takes the steps. It judges nothing: the oracle does, during the steps and after them.
	run func(*drill)
}

var procedures = []procedure{
	{"add-hosts", "add hosts", small, addHosts},
	{"remove-hosts", "remove one host, or most", large, removeHosts},
	{"replace-hosts", "replace one host, or most", nil, replaceHosts},
	{"restart-hosts", "restart all agents", nil, restartHosts},

	{"restart-seeds", "restart one seed, or all", nil, restartSeeds},
	{"rebuild-seeds", "rebuild one seed, or all, with empty disks", nil, rebuildSeeds},
	{"replace-seeds", "replace one seed, or all, by new hosts", small, replaceSeeds},

	{"change-address", "change the address of a host", nil, changeAddress},
	{"change-name", "change the name of one host, or of all", withDisks, changeName},
	{"clone", "start hosts from an image of a member", both(small, withDisks), cloneHost},
	{"move", "move hosts to another cluster", small, moveHosts},
	{"part", "part two clusters that were merged", forParting, partClusters},

	{"name", "give a running cluster a name", func(f *fleet) { f.named = false }, nameCluster},
	{"encrypt", "encrypt a running cluster", func(f *fleet) { f.keyed, f.keyInSettings = false, false }, encryptCluster},
	{"rotate-key", "replace the key", func(f *fleet) { f.keyed = true }, rotateKey},
	{"rotate-tokens", "replace the tokens", func(f *fleet) { f.tokens = true }, rotateTokens},
	{"rotate-certificates", "replace all certificates and their authority", func(f *fleet) { f.tls = true }, rotateCertificates},
}

func findProcedure(name string) (procedure, bool) {
	i := slices.IndexFunc(procedures, func(p procedure) bool { return p.name == name })
	if i < 0 {
		return procedure{}, false
	}
	return procedures[i], true
}

func procedureNames() (names []string) {
	for _, p := range procedures {
		names = append(names, p.name)
	}
	return names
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
