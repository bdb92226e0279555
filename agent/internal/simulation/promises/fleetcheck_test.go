package promises

import (
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/gossip/gossip/agent/internal/entries/export"
)

func (f *fleet) fail(h *fleetHost, kind, format string, args ...any) {
	f.report(violation{kind, hostName(h.index) + " " + fmt.Sprintf(format, args...)})
}

func (f *fleet) record(key string) *record {
	return f.records[must(strconv.Atoi(strings.TrimPrefix(key, recordPrefix)))]
}

func (f *fleet) observe() {
	f.relate()
	for _, h := range f.hosts {
		if p := h.process; p != nil {
			revised := len(p.takeViews()) > 0
			f.observeEntries(h, revised)
			f.checkScripts(h, p)
			f.checkAgent(h, revised)
			f.checkFounding(h)
		}
	}
	if !f.model.connected() {
		return
	}
	if !f.checked.members && passed(f.quiet.Add(healBound)) {
		f.checked.members = true
		f.checkMembers()
	}
	if !f.checked.stores && passed(latest(f.quiet.Add(healBound), f.written).Add(spreadBound+time.Second)) {
		f.checked.stores = true
		f.checkStores()
	}
}

// observeEntries reads the entries of an agent if they may have changed. None may be lost or foreign.
func (f *fleet) observeEntries(h *fleetHost, revised bool) {
	p := h.process
	if !p.takeEntriesChanged() && !revised && h.ready && !passed(p.reread) {
		return
	}
	p.reread = after(rereadInterval)
	h.ready, _ = p.readiness()
	list, err := p.reader.KVList(f.t.Context(), recordPrefix, false)
	f.checkFiles(h)
	if h.listed, h.listErr = nil, err; err == nil {
		for _, e := range list {
			h.listed = append(h.listed, f.record(e.Key))
		}
		slices.SortFunc(h.listed, func(a, b *record) int { return slices.Index(f.records, a) - slices.Index(f.records, b) })
		f.checkList(h)
	} else {
		f.checkError(h, err)
	}
	if h.ready && !h.wasReady {
		h.wasReady, h.mayAdopt = true, h.mayAdopt && h.mustAdopt
	}
}

func (f *fleet) checkList(h *fleetHost) {
	if h.barred {
		f.fail(h, "conflict: entries are answered", "lists %v, but its seeds have another store", h.listed)
	}
	if h.guided && len(h.listed) == 0 {
		f.fail(h, "entries: empty beside a seed", "lists nothing, but %s has entries", hostName(f.anchor(h).index))
	}
	for r := range h.held {
		if !slices.Contains(h.listed, r) {
			if delete(h.held, r); !r.deleted {
				f.fail(h, "entries: lost", "lacks %v", r)
			}
		}
	}
	for _, r := range h.listed {
		r.place()
		if h.guided && len(h.held) == 0 && !slices.ContainsFunc(f.seeds(h), func(g *fleetHost) bool { return g.mayHave(r.lineage) }) {
			f.fail(h, "entries: not those of the seeds", "lists %v", h.listed)
		}
		if !h.mayHave(r.lineage) {
			f.fail(h, "entries: from another store", "has got %v; it lists %v", r, h.listed)
		}
		h.hold(r)
	}
	h.guided = false
}

// checkError checks an error about entries.
func (f *fleet) checkError(h *fleetHost, err error) {
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case h.ready:
		f.fail(h, "entries: ready, but no answer", "is ready, but: %v", err)
	case says("conflict") && !h.mayConflict:
		f.fail(h, "conflict: without a cause", "reports: %v", err)
	case !h.barred || !passed(h.joined):
	case h.mustAdopt:
		f.fail(h, "conflict: not adopted", "reports: %v", err)
	case !says("conflict") || !says("gossip cluster adopt") || !says("gossip cluster merge"):
		f.fail(h, "conflict: cause or remedy is not named", "reports: %v", err)
	}
}

// newFiles reads the new files with entries that were set aside, by their paths.
func (f *fleet) newFiles(h *fleetHost) map[string][]*record {
	files := map[string][]*record{}
	for _, path := range must(filepath.Glob(filepath.Join(h.settings.NodeDir(), "entries-*.json"))) {
		if h.files[path] {
			continue
		}
		h.files[path] = true
		var aside []*record
		for _, e := range must(export.Parse(must(os.ReadFile(path)))) {
			aside, h.asides[f.record(e.Key)] = append(aside, f.record(e.Key)), true
		}
		files[path] = aside
	}
	return files
}

// checkFiles requires a cause for each such file, and all entries in it.
func (f *fleet) checkFiles(h *fleetHost) {
	for path, aside := range f.newFiles(h) {
		stranger := slices.ContainsFunc(f.around(h), func(g *fleetHost) bool { return strangers(h, g) })
		if !(h.ordered && stranger) && !(h.mayConflict && (h.adopts || h.mayAdopt)) {
			f.fail(h, "entries: set aside without an order", "has %v in %s", aside, filepath.Base(path))
		}
		for r := range h.held {
			if !r.deleted && !slices.Contains(aside, r) {
				f.fail(h, "entries: lost by an adoption", "has only %v in %s, but had %v", aside, filepath.Base(path), r)
			}
		}
		f.setAside(h)
	}
}

// checkScripts checks that handlers run only for changes of the host's own store.
func (f *fleet) checkScripts(h *fleetHost, p *process) {
	scripts := p.takeScripts()
	if len(scripts) > 0 && h.ordered { // the adoption may have happened since the files were read
		f.checkFiles(h)
	}
	for _, s := range scripts {
		if s.variable("ENTRY_KEY") == "" {
			if e := f.events[must(strconv.Atoi(s.input))]; e.past[h.index] && h.since.After(e.at.Add(spreadBound)) {
				f.fail(h, "events: from before the first join", "ran %v", e)
			}
			continue
		}
		r, deletion := f.record(s.variable("ENTRY_KEY")), s.variable("ENTRY_DELETED") == "true"
		f.log(fmt.Sprintf("%s ran %v, deletion: %v", hostName(h.index), r, deletion))
		r.place()
		switch {
		case h.suspended():
			f.fail(h, "conflict: a handler runs", "ran it for %v", r)
		case deletion && !r.deleted && !h.asides[r] && !h.mayRepeat:
			f.fail(h, "handlers: deletion without a cause", "ran it for %v", r)
		case !deletion && !h.mayHave(r.lineage):
			f.fail(h, "handlers: entry of another store", "ran it for %v", r)
		case !deletion && h.installed[r] && !h.mayRepeat && !h.asides[r]:
			f.fail(h, "handlers: run without a change", "ran it again for %v", r)
		}
		h.installed[r] = !deletion
	}
}

// checkAgent checks what must hold for an agent at all times, apart from its entries.
func (f *fleet) checkAgent(h *fleetHost, revised bool) {
	switch {
	case h.process.exited():
		f.fail(h, "agent exits", "has ended: %v", h.process.agent.Err())
	case h.ready && h.barred:
		f.fail(h, "conflict: ready", "is ready, but its seeds have another store")
	case h.ready && h.refused:
		f.fail(h, "ready although a seed refuses", "is ready")
	case h.barred && passed(h.joined):
		anchor := f.anchor(h)
		if anchor != nil && passed(f.quiet.Add(spreadBound)) && f.model.connected() {
			f.checkService(h, anchor, "conflict")
			f.checkService(anchor, h, "conflict")
		}
	}
	if view, _ := h.process.watcher.Watch(); revised {
		for _, m := range view.Members {
			if addr := address(int(m.Addr.To4()[3])); m.Status == "alive" && (h.knows|h.shuns)&bit(addr) == 0 {
				f.fail(h, "members: of another cluster", "lists %s as alive", m.Name)
			}
		}
	}
}

// checkService checks that h lists g, and finds its service by DNS.
func (f *fleet) checkService(h, g *fleetHost, kind string) {
	view, _ := h.process.watcher.Watch()
	alive := false
	for _, m := range view.Members {
		alive = alive || m.Name == hostName(g.index) && m.Status == "alive"
	}
	a := h.process.askDNS(readerA, hostName(g.index), ".service", dnsmessage.TypeA)
	switch {
	case !alive:
		f.fail(h, kind+": split", "does not list %s as alive", hostName(g.index))
	case a.failed && (f.mayLackPeers(h, h.saved|g.bit()) || f.mayWait(h)):
	case !slices.Equal(a.addrs, []string{g.addr.Addr().String()}):
		f.fail(h, kind+": wrong answer about a service", "has %v", a)
	}
}

// mayLackPeers reports whether h is alone, or may have lost most of its members.
func (f *fleet) mayLackPeers(h *fleetHost, members addrSet) bool {
	members |= h.bit()
	return members == h.bit() || bits.OnesCount64(uint64(h.misses&^members)) > bits.OnesCount64(uint64(members))
}

// mayWait reports whether a starting agent has lost a member, is not founded, or is refused by a seed.
func (f *fleet) mayWait(h *fleetHost) bool {
	return f.awaitsLost(h) || f.awaitsFounding(h) || f.awaitsAcceptance(h)
}

// awaitsAcceptance reports whether a seed refuses a starting agent, and no ready peer ends its wait. An
// agent without saved members needs a peer with its own store, or it would found a cluster.
func (f *fleet) awaitsAcceptance(h *fleetHost) bool {
	if h.wasReady || !f.isRefused(h) {
		return false
	}
	return !slices.ContainsFunc(f.among(h.saved), func(g *fleetHost) bool {
		return g.ready && (h.remembers || !strangers(h, g))
	})
}

// awaitsLost reports whether h may still wait for a member that stopped at about the time of its start.
func (f *fleet) awaitsLost(h *fleetHost) bool {
	detection := f.model.failureBound()
	return slices.ContainsFunc(f.hosts[:], func(g *fleetHost) bool {
		return slices.ContainsFunc(g.stops, func(s stop) bool {
			return s.addr&h.misses&^h.group != 0 && s.at.After(h.since.Add(-detection)) && s.at.Before(h.joined) &&
				!passed(s.at.Add(detection+lostWait))
		})
	})
}

// checkMembers checks that all agents which seeds or saved members connect are one cluster.
func (f *fleet) checkMembers() {
	running := f.among(^addrSet(0))
	groups := components(running, func(h, g *fleetHost) bool {
		foreign := h.identity == identity{} && (strangers(h, g) || g.mayConflict)
		return f.reaches(h, g) && (h.tied&g.bit() != 0 || (h.saved|f.seedAddrs(h))&g.bit() != 0 && !foreign)
	})
	for _, h := range running {
		h.saved, h.tied = groups[h.index], groups[h.index]
	}
	for _, h := range running {
		for _, g := range f.among(h.saved &^ h.bit()) {
			f.checkService(h, g, "members")
		}
	}
}

// checkStores checks that agents are ready, and that all stores which must be one are equal.
func (f *fleet) checkStores() {
	running := f.among(^addrSet(0))
	for _, h := range running {
		f.observeEntries(h, true)
	}
	for _, h := range running {
		isolated := h.misses&^h.group != 0 && f.mayLackPeers(h, h.saved) // no partition ends a conflict
		h.mayConflict = h.mayConflict && !h.wasReady &&
			(isolated || slices.ContainsFunc(f.around(h), func(g *fleetHost) bool { return strangers(h, g) })) &&
			!slices.ContainsFunc(f.seeds(h), func(g *fleetHost) bool { return g.ready && kin(h, g) })
		if !h.ready && !h.mayConflict && !f.mayLackPeers(h, h.saved) && !f.mayWait(h) {
			f.fail(h, "not ready without a cause", "is not ready; its entries: %v", h.listErr)
		}
		for _, g := range f.among(h.saved &^ h.bit()) {
			f.checkPair(h, g)
		}
		for _, r := range f.records {
			if h.ready && h.installed[r] != slices.Contains(h.listed, r) {
				f.fail(h, "handlers: end with another value", "lists %v, but for %v its handler differs", h.listed, r)
			}
		}
	}
}

func (f *fleet) checkPair(h, g *fleetHost) {
	other := fmt.Sprintf("%s has %v", hostName(g.index), g.listed)
	switch {
	case h.ready && len(h.held) == 0 && g.ready && len(g.held) > 0:
		f.fail(h, "stores: one stays blank", "has no entries, but %s", other)
	case len(h.held) == 0 || len(g.held) == 0:
	case kin(h, g), f.model.invited:
		if h.ready && g.ready && !slices.Equal(h.listed, g.listed) {
			f.fail(h, "stores: ready agents differ", "has %v, but %s", h.listed, other)
		}
	case f.mayLackPeers(h, h.saved) || f.mayLackPeers(g, g.saved) || f.mayWait(h) || f.mayWait(g):
	case h.mergesWith == g:
		f.fail(h, "stores: not merged by the operator", "has %v, but %s", h.listed, other)
	case f.mustMerge(h, g):
		f.fail(h, "stores: not merged", "has %v, but %s", h.listed, other)
	}
}
