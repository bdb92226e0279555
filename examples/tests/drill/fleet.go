package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// storage is what a host keeps when its agent restarts.
type storage string

const (
	persistent storage = "a persistent data_dir"
	emptyDir   storage = "a data_dir that each start empties"
	noDataDir  storage = "no data_dir"
	mixed      storage = "a persistent data_dir on every second host" // only for a fleet
)

// seedForm is the way in which retry_join names the seeds.
type seedForm string

const (
	byAddress seedForm = "address"
	byName    seedForm = "name"
	bySRV     seedForm = "srv="
	byCommand seedForm = "exec="
)

// fleet describes the hosts of a drill and the habits of their operator. A procedure must also work
// on an untidy fleet, such as one without disks, so the seed of the drill chooses these traits.
type fleet struct {
	webs             int  // hosts with the service web; edge is one more host
	named, keyed     bool // the cluster has a name; it has a gossip key
	keyInSettings    bool // encrypt_key instead of keyring_file
	invited          bool // hosts are set up by gossip init and gossip join
	oneSeed          bool // the founder is the only seed
	earlier          bool // the fleet starts with the programs of the last release
	seeds            seedForm
	leaveOnTerminate bool
	storage          storage
	nginx            bool // instead of HAProxy
	tokens, tls      bool
	bootWrites       bool          // boot scripts write on all hosts at once
	writes, newHosts int           // how many of each are still to come in the middle of the procedure
	pace             time.Duration // between two hosts of a roll: none for a script
	careless         bool          // the operator forgets a step or takes a wrong key, if the procedure has one
	shares           bool          // enough requests to judge the share of each host
	deployFleet
	lossFleet
}

// trait is a part of the description of a fleet.
type trait struct {
	set  bool
	text string
}

// chooseFleet draws the traits of a fleet, and adjusts them to what the procedure requires.
func chooseFleet(r *rand.Rand, p procedure, seed uint64) fleet {
	chance := func(n int) bool { return r.IntN(n) == 0 }
	f := fleet{
		webs:             2 + r.IntN(3),
		named:            chance(2),
		keyed:            chance(2),
		keyInSettings:    chance(3),
		seeds:            pick(r, byAddress, byAddress, byName, bySRV, byCommand),
		leaveOnTerminate: chance(2),
		storage:          pick(r, persistent, persistent, persistent, mixed, emptyDir, noDataDir),
		nginx:            chance(2),
		tokens:           chance(8),
		tls:              chance(8),
		bootWrites:       chance(4),
		writes:           pick(r, 0, 2, 3),
		newHosts:         r.IntN(2),
		careless:         chance(2),
		pace:             pick(r, 0, 5*time.Second),
	}

	if p.ways != nil {
		chooseDeployFleet(r, &f, p.ways, seed)
	}
	if p.losesHosts() {
		chooseLossFleet(r, &f, seed)
	}

	f = chooseSetUp(f, p, seed)

	if f.shares { // so that the fixed seeds cover both load balancers
		f.nginx = seed%2 == 0
	}
	// In half of the busy fleets, and always for seed 1, clients keep their connections. The trait
	// careless only serves as the coin here.
	f.keepAlive = f.busy && (f.careless || seed == 1)
	f.reconcile()
	// Boot scripts may write before the hosts have met. gossip promises to merge such writes only
	// if the cluster has a name or a key.
	f.bootWrites = f.bootWrites && (f.named || f.keyed)
	return f
}

// chooseSetUp decides whether a fleet is set up by hand or with an invitation, which is the
// recommended way. It returns the fleet with that set-up, and with what the procedure requires.
func chooseSetUp(drawn fleet, p procedure, seed uint64) fleet {
	recommended := drawn
	invited(&recommended)
	if p.require != nil {
		p.require(&drawn)
		p.require(&recommended)
	}

	fitsProcedure := recommended.invited && recommended.named && recommended.keyed
	if !fitsProcedure { // p.require has turned off a part of the recommended set-up
		return drawn
	}

	// Three of four drills use the recommended set-up. This choice has its own random source, so
	// that it does not shift the other draws of the drill.
	random := newRandom(spec{procedure: p.name + " set-up", seed: seed})
	if random.IntN(4) == 0 {
		return drawn
	}
	return recommended
}

// keepsData reports whether the entries survive if all agents stop.
func (f fleet) keepsData() bool { return f.storage == persistent || f.storage == mixed }

// usesInit reports whether gossip-lbsync init sets up the load balancer, and nothing is edited.
func (f fleet) usesInit() bool { return f.invited && !f.sticky && !f.keepWhileUp }

func (f fleet) String() string {
	parts := []string{fmt.Sprintf("edge and %d web hosts", f.webs), "seeds by " + string(f.seeds), string(f.storage)}
	general := []trait{
		{f.invited, "an invitation"}, {f.oneSeed, "the founder as the only seed"}, {f.earlier, "the last release"},
		{f.named, "a name"}, {f.keyed, "a key"}, {!f.named && !f.keyed, "no name or key"},
		{f.leaveOnTerminate, "leave_on_terminate"}, {f.nginx, "nginx"}, {!f.nginx, "HAProxy"},
		{f.usesInit(), "gossip-lbsync init"}, {f.tokens, "tokens"}, {f.tls, "TLS"},
	}
	for _, trait := range slices.Concat(general, f.traits(), f.lossTraits()) {
		if trait.set {
			parts = append(parts, trait.text)
		}
	}
	return strings.Join(parts, ", ")
}

// settings are the settings of an agent that procedures change.
type settings struct {
	name        string
	keys        string // the content of the keyring file
	encryptMode string
	seeds       string // retry_join, as JSON
	adopt       bool   // kv_conflict = "adopt"
	// invitation replaces name and keys in the files, and seeds while they equal invitedSeeds.
	invitation, invitedSeeds string
}

// cluster is a group of hosts that the operator means to be one cluster.
type cluster struct {
	id       string
	settings settings // for all its hosts
	site     string   // its datacenter, if that is not the ID
	seeds    []*host
	seedList string      // names the DNS records and the file that list the seeds
	founded  atomic.Bool // all its first hosts have the key app/only-ID
}

func toJSON(v any) string {
	text, _ := json.Marshal(v) // only strings, numbers, lists and maps
	return string(text)
}

func (d *drill) newKey() string {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(d.random.Uint32())
	}
	return base64.StdEncoding.EncodeToString(key)
}

func (d *drill) newKeyring() string { return toJSON([]string{d.newKey()}) }

// newCluster returns a cluster without hosts. If the fleet has names or keys, it gets its own.
func (d *drill) newCluster(id string) *cluster {
	c := &cluster{id: id, seedList: id}
	if d.fleet.named {
		c.settings.name = id
	}
	if d.fleet.keyed {
		c.settings.keys = d.newKeyring()
	}
	return c
}

// members returns the hosts of a cluster that have power.
func (d *drill) members(c *cluster) (hosts []*host) {
	for _, h := range d.hosts {
		if h.cluster == c && h.on {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// webs returns the hosts of prod with the service web.
func (d *drill) webs() []*host { return without(d.members(d.prod), d.edge) }

// publishSeeds makes these hosts the seeds of a cluster. DNS records and the output of a command
// change at once. Hosts get another retry_join only when their settings are written.
func (d *drill) publishSeeds(c *cluster, seeds ...*host) {
	c.seeds = seeds
	var addrs, names []string
	zone := c.seedList + ".test"
	for _, h := range seeds {
		addrs = append(addrs, h.addr)
		names = append(names, h.name+"."+zone)
		d.network.setRecords(h.name+"."+zone, h.addr)
	}

	list := addrs
	switch d.fleet.seeds {
	case byAddress:
		// retry_join has the addresses themselves, so there is nothing to publish.
	case byName:
		list = []string{"seeds." + zone}
		d.network.setRecords("seeds."+zone, addrs...)
	case bySRV:
		list = []string{"srv=_gossip._tcp." + zone}
		d.network.setRecords("_gossip._tcp."+zone, names...)
	case byCommand:
		list = []string{"exec=cat " + d.write(c.seedList+".seeds", strings.Join(addrs, "\n"))}
	}
	c.settings.seeds = toJSON(list)
	if d.fleet.seeds != byAddress {
		d.step(nil, "let %q lead to %s", list[0], strings.Join(addrs, ", "))
	}
}

// foundCluster starts the new hosts of a cluster, of which the first two are seeds, and writes its
// entries. All clusters have app/db and app/flag, so that mixed stores overwrite each other.
func (d *drill) foundCluster(c *cluster, hosts ...*host) {
	if d.fleet.oneSeed {
		d.publishSeeds(c, hosts[0])
	} else {
		d.publishSeeds(c, hosts[:min(2, len(hosts))]...)
	}

	d.boot(c.seeds...)
	// gossip init has marked the first host as the founder, in its data directory. If the start has
	// emptied that directory, the operator must found the cluster by hand.
	if d.fleet.invited && hosts[0].storage != persistent {
		d.gossip(hosts[0], "cluster", "found")
	}
	d.writeAtBoot(c, c.seeds)

	others := without(hosts, c.seeds...)
	d.boot(others...)
	d.writeAtBoot(c, others)

	d.awaitReady(hosts...)
	for _, key := range []string{"app/db", "app/flag", "app/old", "app/only-" + c.id} {
		d.put(hosts[0], key)
	}
	d.remove(hosts[0], "app/old")
	if d.fleet.invited {
		d.gossip(hosts[0], "kv", "verify", "-wait=10s")
		c.founded.Store(true)
	}
}

// writeAtBoot writes an entry on each host that has just booted, if the fleet has such boot
// scripts.
func (d *drill) writeAtBoot(c *cluster, hosts []*host) {
	if !d.fleet.bootWrites {
		return
	}
	for _, h := range hosts {
		d.tryWrite(h, "app/boot-"+h.id, d.newValue(c))
	}
}

// setUp starts prod, with its load balancer and steady requests.
func (d *drill) setUp() {
	d.prod = d.newCluster("prod")
	d.createCredentials()
	deploys := d.fleet.way != ""
	if deploys {
		d.prepareDeploys()
	}

	hosts := d.newHosts(d.prod, d.fleet.webs)
	d.edge = d.newHost(d.prod, "edge")
	d.edge.web = false
	if d.fleet.overlap { // both sites have the same private addresses, so edge needs a second one
		d.edge.wan = "10.1.0.2"
	}
	d.apps.primary = hosts[0]
	d.foundCluster(d.prod, append(hosts, d.edge)...)

	if deploys {
		d.storeRelease()
	}
	if d.fleet.losses {
		d.prepareLosses()
	}

	d.installBalancer()
	d.settle()
	if d.fleet.losses {
		d.oracle.ProcedureBegins(d.edge.id, time.Now())
	}
	if deploys {
		d.goLive()
	}
}
