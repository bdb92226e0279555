package promises

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// The model of a fleet never reads the ID of a store. It follows entries instead: each write has a key
// of its own, and two hosts have the same store if they have an entry in common. From what operators did, it
// derives what may happen, which is checked at all times, and what must happen within the bounds.

const (
	recordPrefix = "fleet/"
	lostWait     = time.Minute // a starting agent waits for a member that fails before it has sent its entries
)

// record is an entry that a client has written.
type record struct {
	key     string
	writer  *fleetHost
	lineage *lineage // nil until it has been confirmed or read
	first   bool     // its writer had no other entry
	shared  bool     // another host has had it
	deleted bool     // a client has asked for that
}

func (r *record) String() string { return r.key + " of " + hostName(r.writer.index) }

// lineage has stores that may be mixed. Each start without entries begins one.
type lineage struct {
	parent   *lineage // that it has become a part of
	founders []founder
	firsts   int  // writes to hosts without entries
	renamed  bool // a host has brought it to another name or key
	single   bool // it is the store of an invitation
}

// founder is an agent that may have created a store.
type founder struct {
	profile
	addr addrSet
}

func (l *lineage) root() *lineage {
	for l.parent != nil {
		l = l.parent
	}
	return l
}

func unite(all ...*lineage) *lineage {
	root := all[0].root()
	for _, l := range all[1:] {
		if l = l.root(); l != root {
			l.parent, root.founders = root, append(root.founders, l.founders...)
			root.firsts, root.renamed = root.firsts+l.firsts, root.renamed || l.renamed
		}
	}
	return root
}

// fleetHost is a host of a fleet, with what the model knows about it.
type fleetHost struct {
	*machine
	edited  profile // for the next start
	profile         // of the last start
	stops   []stop
	disk
	agentRun
}

type stop struct {
	addr addrSet
	at   time.Time
}

// disk is what outlasts a restart.
type disk struct {
	held       map[*record]time.Time // entries that it must have, and since when
	lineages   []*lineage            // of its store; without entries, all that it may have taken
	identities []identity            // with which it has run
	profiles   []profile             // with which it has run
	marked     bool                  // its store has come with another name or key, and no seed has had it since
	hadPeer    bool                  // it may have shared its store
	hasLeft    bool                  // the operator has run gossip leave
	mayAdopt   bool                  // the operator ran gossip leave, and then changed the name or key
	mergesWith *fleetHost            // an operator has merged the two stores
	ended      string                // the verb of its last stop

	knows  addrSet // members that it may know
	misses addrSet // of these, those that have not left
	shuns  addrSet // members of the cluster without name and key from which it has moved
	saved  addrSet // members that it must know

	files     map[string]bool       // with entries that were set aside
	moving    map[*record]time.Time // what it held before a move, until the next start
	asides    map[*record]bool      // their entries
	installed map[*record]bool      // by its handler
	mayRepeat bool                  // a kill may have lost the record of a handler's run
}

func newDisk() disk {
	return disk{held: map[*record]time.Time{}, files: map[string]bool{}, asides: map[*record]bool{}, installed: map[*record]bool{}}
}

// agentRun is what ends with the agent.
type agentRun struct {
	up, ending bool
	since      time.Time
	joined     time.Time // by then it has compared its store with the seeds that answer
	group      addrSet   // the running agents with which it may be connected
	tied       addrSet   // agents that it must have joined
	novice     bool      // it has started without saved members
	remembers  bool      // it must have started with saved members
	blank      bool      // it has started without entries
	unchanged  bool      // it has the settings of its last run
	joins      bool      // an operator has run gossip join on it
	ordered    bool      // an operator runs adopt
	mustAdopt  bool      // a conflict must end without the operator

	// These hold from the start, and end for good with their cause.
	guided  bool // it has no entries, and a ready seed has some
	barred  bool // it must be in conflict
	refused bool // a seed refuses it, and no peer can be ready

	mayConflict bool

	ready, wasReady bool      // by /readyz
	listed          []*record // its last answer
	listErr         error
}

func (h *fleetHost) bit() addrSet { return bit(h.addr) }

// suspended reports whether h may neither use nor change its entries. With its old settings, an agent
// has no reason for that until its seeds have answered.
func (h *fleetHost) suspended() bool {
	return h.barred && (!h.unchanged || passed(h.since.Add(localBound)))
}

// mayHave reports whether the store of h may belong to l.
func (h *fleetHost) mayHave(l *lineage) bool {
	return slices.ContainsFunc(h.lineages, func(own *lineage) bool { return own.root() == l.root() })
}

// stores returns the lineages with entries to which the hosts may belong.
func stores(hosts ...*fleetHost) (all []*lineage) {
	for _, h := range hosts {
		for _, l := range h.lineages {
			if l = l.root(); l.firsts > 0 && !slices.Contains(all, l) {
				all = append(all, l)
			}
		}
	}
	return all
}

// kin reports whether two hosts must have the same store.
func kin(a, b *fleetHost) bool {
	for r := range a.held {
		if _, ok := b.held[r]; ok {
			return true
		}
	}
	return false
}

// strangers reports whether two hosts may have different stores with entries.
func strangers(a, b *fleetHost) bool {
	firsts := 0
	for _, l := range stores(a, b) {
		firsts += l.firsts
	}
	return a != b && firsts > 1 && len(stores(a)) > 0 && len(stores(b)) > 0 && !kin(a, b)
}

func (f *fleet) among(addrs addrSet) (hosts []*fleetHost) {
	for _, h := range f.hosts {
		if h.up && addrs&h.bit() != 0 {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func (f *fleet) around(h *fleetHost) []*fleetHost     { return f.among(h.group) }
func (f *fleet) storesAround(h *fleetHost) []*lineage { return stores(f.around(h)...) }
func (f *fleet) linked(a, b *fleetHost) bool {
	return f.model.affected(a.member) == f.model.affected(b.member)
}
func (f *fleet) reaches(a, b *fleetHost) bool { return a.identity == b.identity && f.linked(a, b) }

func (f *fleet) seedAddrs(h *fleetHost) addrSet {
	addrs := h.seedList
	for _, addr := range f.names.get(h.seedName) {
		addrs |= bit(addr)
	}
	return addrs &^ h.bit()
}

// seeds returns the other agents that answer at the seeds of h, and accept it.
func (f *fleet) seeds(h *fleetHost) []*fleetHost {
	return slices.DeleteFunc(f.among(f.seedAddrs(h)), func(g *fleetHost) bool { return !f.reaches(h, g) })
}

// anchor returns a seed that is ready and has entries, or nil.
func (f *fleet) anchor(h *fleetHost) *fleetHost {
	for _, g := range f.seeds(h) {
		if g.ready && len(g.held) > 0 {
			return g
		}
	}
	return nil
}

func (f *fleet) isRefused(h *fleetHost) bool {
	return slices.ContainsFunc(f.among(f.seedAddrs(h)), func(g *fleetHost) bool {
		return g.identity != h.identity && f.linked(h, g) && !g.ending
	})
}

// changed starts the bounds again. extra is for a change that has a longer one.
func (f *fleet) changed(extra time.Duration) {
	f.quiet, f.checked.members, f.checked.stores = latest(f.quiet, after(extra)), false, false
	f.relate()
}

func (f *fleet) wrote() { f.written, f.checked.stores = time.Now(), false }

func (f *fleet) started(h *fleetHost, addr netip.AddrPort, wiped bool) {
	var extra time.Duration
	if addr != h.addr && h.starts > 0 {
		extra = slowBound - healBound
	}
	if wiped || addr != h.addr || h.edited != h.profile {
		f.untie(h)
		h.mergesWith = nil
	}
	if wiped {
		h.disk = newDisk()
	}
	renamed := len(h.identities) > 0 && h.edited.identity != h.identity
	unchanged := h.edited.sameCluster(h.profile)
	if !unchanged {
		h.knows, h.shuns = h.knows|h.shuns, 0
	}
	h.starts++
	h.addr, h.profile, h.running = addr, h.edited, true
	h.lineages = stores(h)
	h.agentRun = agentRun{
		up: true, unchanged: unchanged, since: time.Now(), joined: after(spreadBound), novice: h.knows&^h.bit() == 0, blank: len(h.lineages) == 0,
		mustAdopt: h.adopts || renamed && h.ended == "leave", barred: len(h.held) > 0, refused: true,
		remembers: h.saved&^h.bit() != 0,
	}
	if extra > 0 {
		h.joined = after(slowBound)
	}
	h.guided, h.mayAdopt = h.blank, h.mayAdopt || renamed && h.ended == "leave"
	if renamed {
		h.marked = len(h.held) > 0 && !slices.Contains(h.identities, h.identity)
		for _, l := range h.lineages {
			l.renamed = true
		}
	}
	h.identities = append(h.identities, h.identity)
	if !unchanged || len(h.profiles) == 0 {
		h.profiles = append(h.profiles, h.profile)
	}
	if len(h.held) == 0 {
		f.begin(h)
	}
	for _, g := range f.seeds(h) {
		h.tied |= g.bit()
	}
	if h.identity == (identity{}) && h.knows&f.seedAddrs(h) == 0 { // for as long as it is barred
		h.knows, h.shuns = 0, (h.shuns|h.knows)&^h.bit()
	}
	f.changed(extra)
}

func (f *fleet) begin(h *fleetHost) {
	if f.model.invited {
		f.invited[h.identity] = cmp.Or(f.invited[h.identity], &lineage{single: true})
		h.lineages = []*lineage{f.invited[h.identity]}
		return
	}
	h.lineages = append(h.lineages, &lineage{founders: []founder{{h.profile, h.bit()}}})
}

// untie ends the certainty that h and other agents know each other.
func (f *fleet) untie(h *fleetHost) {
	for _, g := range f.hosts {
		g.saved &^= h.bit()
	}
	h.saved = 0
}

func (f *fleet) stopping(h *fleetHost, verb string) {
	h.ending, h.ready, h.running = true, false, false
	leaves := verb == "leave" || verb == "terminate"
	if saved := h.saved; leaves {
		if f.untie(h); f.model.invited { // it keeps its members
			h.saved = saved
		}
	}
	for _, g := range f.hosts {
		if g.tied &^= h.bit(); g.mergesWith == h {
			g.mergesWith = nil
		}
	}
	steady := f.checked.members
	f.changed(0)
	if leaves && steady {
		for _, g := range f.among(h.saved | h.group) {
			g.misses &^= h.bit()
		}
	}
}

func (f *fleet) stopped(h *fleetHost, verb string, crashed bool) {
	h.hasLeft = h.hasLeft || verb == "leave"
	h.stops = append(h.stops, stop{h.bit(), time.Now()})
	h.agentRun, h.ended = agentRun{ordered: h.ordered, mayConflict: h.mayConflict, group: h.group}, verb
	if crashed { // it can lose what it has just received
		h.mayRepeat = true
		maps.DeleteFunc(h.held, func(_ *record, since time.Time) bool { return time.Since(since) < spreadBound })
	}
	f.changed(0)
}

// relate derives what may happen from the present hosts, settings and network.
func (f *fleet) relate() {
	running := f.among(^addrSet(0))
	f.connect(running)
	for _, h := range running {
		for _, g := range f.around(h) {
			if h != g && mayMerge(h, g) {
				unite(stores(h, g)...)
			}
		}
	}
	for _, h := range running {
		f.updateCauses(h)
	}
	f.connect(running)
	for _, h := range running {
		for _, g := range f.around(h) {
			if h == g {
				continue
			}
			h.founded = max(h.founded, min(g.founded, maybe))
			h.hadPeer = h.hadPeer || len(h.held) == 0 || len(g.held) == 0 || kin(h, g)
			for _, l := range g.lineages {
				if len(h.held) == 0 && !g.barred && !h.mayHave(l) {
					h.lineages = append(h.lineages, l)
				}
			}
		}
	}
}

// connect finds the groups of agents that may be members of each other.
func (f *fleet) connect(running []*fleetHost) {
	groups := components(running, func(h, g *fleetHost) bool {
		remembers := h.knows&g.bit() != 0 && g.shuns&h.bit() == 0
		return f.reaches(h, g) && (remembers || f.seedAddrs(h)&g.bit() != 0)
	})
	for _, h := range running {
		h.group = groups[h.index]
	}
	for _, h := range running {
		for _, g := range f.around(h) {
			h.knows, h.misses = h.knows|g.knows|g.bit(), h.misses|g.misses
			if !g.ending {
				h.misses |= g.bit()
			}
		}
		h.shuns &^= h.group
	}
}

// components returns for each host the addresses of all that edges in either direction lead to.
func components(hosts []*fleetHost, edge func(h, g *fleetHost) bool) (groups [maxHosts]addrSet) {
	for _, h := range hosts {
		groups[h.index] = h.bit()
	}
	for _, h := range hosts {
		for _, g := range hosts {
			if groups[h.index]&g.bit() != 0 || !edge(h, g) {
				continue
			}
			both := groups[h.index] | groups[g.index]
			for _, o := range hosts {
				if both&o.bit() != 0 {
					groups[o.index] = both
				}
			}
		}
	}
	return groups
}

// updateCauses follows the causes for which h must or may be in conflict, or not be ready.
func (f *fleet) updateCauses(h *fleetHost) {
	seeds, anchored := f.seeds(h), f.anchor(h) != nil && !h.ending
	supported := slices.ContainsFunc(seeds, func(g *fleetHost) bool { return len(h.held) > 0 && g.mayHave(h.lineages[0]) && !g.barred })
	onlySeed := f.seedAddrs(h) == 0 && slices.ContainsFunc(f.around(h), func(g *fleetHost) bool {
		return g != h && len(h.held) > 0 && g.mayHave(h.lineages[0])
	})
	h.marked = h.marked && !supported && !onlySeed
	if h.barred && (supported || !anchored) || !h.barred && time.Since(h.since) == 0 {
		h.barred, h.knows, h.shuns = false, h.knows|h.shuns, 0
	}
	h.guided = h.guided && anchored && !slices.ContainsFunc(f.around(h), func(g *fleetHost) bool {
		return len(g.held) == 0 && g.since.Before(h.since) // for a cluster without entries, those of the seed are a change
	})
	h.refused = h.refused && f.isRefused(h) && !slices.ContainsFunc(f.around(h), func(g *fleetHost) bool {
		return g != h && !(g.refused && g.novice && h.novice)
	})
	if !h.wasReady && !(h.blank && len(h.held) == 0) {
		if h.starts > 1 && (h.adopts || len(h.profiles) > 1) && !anchored { // other members stand in for its seeds
			seeds = f.around(h)
		}
		h.mayConflict = h.mayConflict || slices.ContainsFunc(seeds, func(g *fleetHost) bool { return strangers(h, g) })
	}
}

// mayMerge reports whether two stores may merge without an operator.
func mayMerge(h, g *fleetHost) bool {
	if !strangers(h, g) || h.marked || g.marked || h.blank && len(h.held) == 0 || g.blank && len(g.held) == 0 {
		return false
	}
	lone := h.joins || h.seedName != "" || h.seedList&^h.bit() != 0 // it looks for a cluster, and has not found one
	for r := range h.held {
		lone = lone && !r.shared
	}
	unchanged := func(o *fleetHost) bool {
		return slices.ContainsFunc(stores(o), func(l *lineage) bool {
			return slices.ContainsFunc(l.founders, func(by founder) bool {
				ignored := by.addr | o.bit() // a list may omit the host itself
				return by.identity == o.identity && by.seedName == o.seedName && by.seedList|ignored == o.seedList|ignored
			})
		})
	}
	ignored := h.bit() | g.bit()
	return lone && len(h.held) > 0 ||
		h.identity != identity{} && h.seedName == g.seedName && h.seedList|ignored == g.seedList|ignored && unchanged(h) && unchanged(g)
}

// mustMerge reports whether the stores of two members must merge without an operator.
func (f *fleet) mustMerge(h, g *fleetHost) bool {
	moves := h.hasLeft || h.adopts || g.hasLeft || g.adopts // equal settings can then lead to another cluster
	twins := h.identity != identity{} && h.sameCluster(g.profile) && !moves
	for _, l := range stores(h, g) {
		if l.renamed {
			return false
		}
		twins = twins && !slices.ContainsFunc(l.founders, func(by founder) bool { return !h.sameCluster(by.profile) })
	}
	return twins || !h.hadPeer && f.seedAddrs(h) != 0
}

func (f *fleet) allowMerge(hosts []*fleetHost) {
	if all := stores(hosts...); len(all) > 0 {
		unite(all...)
	}
}

// joining applies gossip join -force. It merges the stores of separate groups that have kept their name and key.
func (f *fleet) joining(h, to *fleetHost) {
	both := f.among(h.group | to.group)
	steady, apart := f.checked.stores, h.group&to.group == 0
	if !h.marked && !to.marked && !(f.checked.members && h.saved&to.bit() != 0) {
		f.allowMerge(both)
	}
	whole := func(o *fleetHost) bool {
		hosts := f.around(o)
		return (len(hosts) > 1 || !o.hadPeer) && o.saved == o.group && !slices.ContainsFunc(hosts, func(g *fleetHost) bool {
			return !g.ready || !kin(o, g) || g.lineages[0].root().renamed
		})
	}
	if steady && apart && whole(h) && whole(to) {
		h.mergesWith = to
	}
	h.mayConflict = h.mayConflict || (h.adopts || h.mayAdopt) && slices.ContainsFunc(both, func(g *fleetHost) bool { return strangers(h, g) })
	h.knows, h.tied, h.joins = h.knows|to.bit(), h.tied|to.bit(), true
	to.shuns &^= h.bit()
	f.changed(0)
}

// place gives a record the lineage of its writer.
func (r *record) place() {
	if r.lineage == nil {
		r.lineage, r.first = unite(r.writer.lineages...), len(r.writer.held) == 0
		if r.first && (!r.lineage.single || r.lineage.firsts == 0) {
			r.lineage.firsts++
		}
	}
}

// hold records that h has an entry.
func (h *fleetHost) hold(r *record) {
	if _, ok := h.held[r]; !ok {
		h.held[r], h.lineages = time.Now(), []*lineage{r.lineage}
		if r.writer != h {
			r.shared, r.writer.hadPeer, h.hadPeer = true, true, true
		}
	}
}

func (f *fleet) confirmed(r *record) {
	f.observeEntries(r.writer, true) // what it has received while the write waited
	r.place()
	r.writer.hold(r)
	r.writer.held[r] = time.Time{} // no kill may lose it
}

// setAside applies an adoption. The old store can only return from another host.
func (f *fleet) setAside(h *fleetHost) {
	clear(h.held)
	h.barred, h.ordered, h.marked, h.hadPeer, h.mergesWith, h.lineages = false, false, false, true, nil, nil
	for _, g := range f.hosts {
		if g.mergesWith == h {
			g.mergesWith = nil
		}
		if g != h && g.up && h.group&g.bit() != 0 && !g.barred {
			h.lineages = append(h.lineages, g.lineages...)
		}
	}
	f.begin(h)
	f.changed(0)
}
