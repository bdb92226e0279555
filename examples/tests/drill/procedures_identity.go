package main

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// changeAddress gives a host another address, while its agent runs or is stopped.
func changeAddress(d *drill) {
	h := d.pick(d.members(d.prod))
	running := d.chance(2)
	if !running {
		d.stop(h)
	}
	h.addr = d.newAddress()
	d.step(h, "change the address to %s", h.addr)
	d.oracle.Readdressed(h.id, h.addr, time.Now())
	d.must(h.ns.setAddress(h.addr))
	d.replaceSeed(h, h) // if it is a seed, publish its new address
	if !running {
		d.configure(h, d.prod.settings)
		d.start(h)
	}
	d.disturb(h)
	d.awaitReady(h)
}

// changeName changes the name of one host, or of all.
func changeName(d *drill) {
	if d.chance(2) {
		renameOneHost(d)
	} else {
		renameAllHosts(d)
	}
}

// renameOneHost restarts an agent under a new host name. A careful operator then removes the old
// name.
func renameOneHost(d *drill) {
	h := d.pick(d.members(d.prod))
	old := h.name
	d.stop(h)
	h.name += "-renamed"
	d.step(h, "hostname %s", h.name)
	d.must(h.ns.setHostname(h.name))

	d.start(h)
	d.disturb(h)
	d.awaitReady(h)
	if !d.fleet.careless {
		d.forceLeave(d.pick(without(d.members(d.prod), h)), old)
	}
}

// renameAllHosts is a power cut after which DHCP gives all hosts new addresses, and names that
// follow from them. The operator then removes the old names.
func renameAllHosts(d *drill) {
	hosts := d.shuffled(d.members(d.prod))
	d.pause(oracle.Change) // agents save what they have received within this time
	d.powerOff(hosts...)
	d.killBalancer()

	var old []string
	for _, h := range hosts {
		old = append(old, h.name)
		h.name += "-renamed"
		h.addr = d.newAddress()
		d.oracle.Readdressed(h.id, h.addr, time.Now())
	}

	d.publishSeeds(d.prod, d.prod.seeds...)
	d.boot(hosts...)
	d.startBalancer()
	d.disturb(hosts[0])
	d.awaitReady(hosts...)
	for _, name := range old {
		d.forceLeave(d.edge, name)
	}
}

// image stops the agent of a host to copy its data directory to new hosts of a cluster.
func (d *drill) image(source *host, c *cluster, n int) []*host {
	clones := d.newHosts(c, n)
	d.stop(source)
	for _, h := range clones {
		h.storage = persistent
		d.step(h, "copy the data directory of %s", source.id)
		d.must(os.CopyFS(d.path(h, "data"), os.DirFS(d.path(source, "data"))))
		if d.fleet.invited {
			d.copySetup(source, h)
		}
		d.oracle.Cloned(source.id, h.id)
	}
	d.start(source)
	d.verify(source)
	return clones
}

func withDisk(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h.storage != persistent })
}

// cloneHost starts one or two hosts from an image of a member of prod, in prod or in another
// cluster.
func cloneHost(d *drill) {
	c := d.prod
	if d.chance(3) {
		c = d.foundStaging(1)
	}
	source := d.pick(withDisk(d.members(d.prod)))
	clones := d.image(source, c, 1+d.random.IntN(2))

	// The image is out of date when it is used.
	d.put(d.edge, "app/db")
	d.remove(d.edge, "app/flag")
	for _, h := range clones {
		h.arriving = c != d.prod
	}
	d.boot(clones...)
	d.disturb(clones[0])
	d.awaitReady(clones...)
}

func (d *drill) foundStaging(hosts int) *cluster {
	c := d.newCluster("staging")
	d.foundCluster(c, d.newHosts(c, hosts)...)
	d.settle()
	return c
}

func moveHosts(d *drill) {
	moving := 1 + d.random.IntN(2)
	from := d.prod
	to := d.foundStaging(3 - moving)
	if d.chance(2) {
		from, to = to, from
	}
	hosts := d.newHosts(from, moving)
	d.boot(hosts...)
	d.awaitReady(hosts...)
	d.settle()
	d.move(to, hosts...)
}

// move moves hosts that are no seeds to another cluster, all at the same time.
func (d *drill) move(to *cluster, hosts ...*host) {
	from := hosts[0].cluster
	leave := d.chance(2)
	s := to.settings
	if leave {
		for _, h := range hosts {
			d.leave(h)
		}
	} else {
		d.stop(hosts...)
	}

	// Sometimes the operator sets kv_conflict = "adopt" in advance.
	s.adopt = d.chance(4)
	for _, h := range hosts {
		h.cluster = to
		h.arriving = true
		d.configure(h, s)
	}

	d.start(hosts...)
	d.disturb(hosts[0])
	d.awaitReady(hosts...)
	for _, h := range hosts {
		d.forceLeave(from.seeds[0], h.name)
	}
}

// forParting lets two clusters merge: they have no names, and the same key if any.
func forParting(f *fleet) {
	small(f)
	f.named = false
}

// partClusters joins prod and staging by accident, and separates them again with a new key for
// staging and the backups of both. Sometimes a host of staging then moves to prod on purpose.
func partClusters(d *drill) {
	staging := d.newCluster("staging")
	staging.settings.keys = d.prod.settings.keys
	hosts := d.newHosts(staging, 3)
	d.foundCluster(staging, hosts...)
	d.settle()
	prodBackup := d.backUp(d.edge)
	stagingBackup := d.backUp(hosts[0])

	d.step(nil, "# the accident")
	d.oracle.Joined(d.prod.id, staging.id)
	d.gossip(hosts[0], "join", "-force", d.edge.addr)
	d.pause(oracle.Change)

	d.step(nil, "# staging gets a new key, empty data directories, and its backup")
	if d.fleet.careless {
		d.stop(hosts...)
	} else {
		for _, h := range hosts {
			d.leave(h)
		}
	}
	restored := &cluster{
		id:       "restored-staging",
		settings: staging.settings,
		seeds:    staging.seeds,
		seedList: staging.seedList,
	}
	restored.settings.keys = d.newKeyring()
	for _, h := range hosts {
		d.step(h, "empty the data directory")
		d.wipe(h)
		h.cluster = restored
		d.configure(h, restored.settings)
	}
	d.start(hosts...)
	d.awaitReady(hosts...)
	d.restore(hosts[0], stagingBackup)

	d.step(nil, "# prod removes the members and entries of staging")
	for _, h := range hosts {
		d.forceLeave(d.edge, h.name)
	}
	d.awaitReady(d.edge)
	foreign := d.backUp(d.edge)
	d.restore(d.edge, prodBackup)
	for _, key := range slices.Sorted(maps.Keys(foreign.entries)) {
		if prodBackup.entries[key] == oracle.Deleted { // prod did not have this key
			d.remove(d.edge, key)
		}
	}

	d.settle()
	d.pause(oracle.Change)
	d.oracle.Parted(d.prod.id)
	if d.chance(2) {
		d.move(d.prod, hosts[2])
	}
}

type backup struct {
	path    string
	entries map[string]string
}

// backUp exports the entries of a host to a new file.
func (d *drill) backUp(h *host) backup {
	text := d.gossip(h, "kv", "export")
	var entries []struct {
		Key   string
		Value []byte
	}
	d.must(json.Unmarshal([]byte(text), &entries))
	b := backup{d.write(d.newValue(h.cluster)+".json", text), map[string]string{}}
	for _, e := range entries {
		b.entries[e.Key] = string(e.Value)
	}
	return b
}

func (d *drill) restore(h *host, b backup) {
	var reports []func(oracle.Outcome)
	for key, value := range b.entries {
		reports = append(reports, d.oracle.Write(h.cluster.id, key, value, time.Now()))
	}
	d.gossip(h, "kv", "import", b.path)
	for _, report := range reports {
		report(oracle.Confirmed)
	}
}
