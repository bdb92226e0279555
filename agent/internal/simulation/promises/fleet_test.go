package promises

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
)

// fleetActions are the steps of a scenario that begins with "fleet". They are what operators do.
var fleetActions = map[string]func(*fleet, step){
	"fleet": (*fleet).create, // [defaults] [invited]
	"wait":  func(f *fleet, s step) { f.wait(s.duration("for")) },
	"await": onHosts((*fleet).await), // HOSTS: until /readyz succeeds, at most for 12 s

	// The settings take effect at the next start. 0 means no name or no key. With omit, a list of
	// seeds lacks the host itself.
	"configure": onHosts((*fleet).configure), // HOSTS [name=N] [key=N] [seeds=n0,n1|NAME [omit]] [conflict=wait|adopt]
	"publish":   (*fleet).publish,            // HOSTS as=NAME: their addresses become the records of NAME

	"start":     onHosts((*fleet).start), // HOSTS [wiped] [addr=N] [init]: init founds an invited cluster
	"stop":      onHosts((*fleet).stop),  // HOSTS: SIGTERM
	"terminate": onHosts((*fleet).stop),  // HOSTS: SIGTERM with leave_on_terminate
	"leave":     onHosts((*fleet).stop),  // HOSTS: gossip leave
	"kill":      onHosts((*fleet).stop),
	"poweroff":  onHosts((*fleet).stop),
	"cut":       (*fleet).disturb, // HOSTS
	"reject":    (*fleet).disturb,
	"heal":      (*fleet).disturb,

	"put":    (*fleet).put,             // HOSTS: each writes a new key, all at once
	"delete": onHosts((*fleet).delete), // HOSTS: the newest key
	"event":  onHosts((*fleet).fire),

	// With kill, the agent is killed that long after the request was sent.
	"adopt": onHosts((*fleet).adopt), // HOSTS [check] [kill=D]
	"merge": onHosts((*fleet).merge), // HOSTS [check] [kill=D]
	"found": onHosts((*fleet).found), // HOSTS
	"join":  (*fleet).join,           // HOST HOST
}

func onHosts(act func(*fleet, *fleetHost, step)) func(*fleet, step) {
	return func(f *fleet, s step) {
		for _, h := range s.hosts {
			act(f, f.hosts[h], s)
		}
	}
}

// fleet runs the procedures of operators. Unlike in other scenarios, each host has its own settings,
// and there can be any number of clusters and stores.
type fleet struct {
	*world
	hosts   [maxHosts]*fleetHost
	records []*record
	events  []*event
	invited map[identity]*lineage // the store of each invitation
	quiet   time.Time             // since when hosts, settings and the network have not changed
	rewired time.Time             // the last change of a partition
	written time.Time             // the last write of an entry
	checked struct{ members, stores bool }
}

// identity has the settings that keep a cluster apart from others. 0 means none.
type identity struct{ name, key int }

func (id identity) clusterName() string { return fmt.Sprint("cluster-", id.name) }

func (id identity) apply(cfg *config.Config) {
	cfg.Cluster, cfg.EncryptKey = "", ""
	if id.name > 0 {
		cfg.Cluster = id.clusterName()
	}
	if id.key > 0 {
		cfg.EncryptKey = config.Secret(base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%16d", id.key)))
	}
}

// profile is what an operator has written into the settings of a host.
type profile struct {
	identity
	seedList addrSet
	seedName string
	omit     bool
	adopts   bool
}

func (p profile) sameCluster(other profile) bool {
	return p.identity == other.identity && p.seedList == other.seedList && p.seedName == other.seedName
}

// seedTexts returns the seeds for the host with an address.
func (p profile) seedTexts(own netip.AddrPort) (seeds []string) {
	if p.seedName != "" {
		seeds = []string{p.seedName}
	}
	for n := range 64 {
		if seed := address(n); p.seedList&bit(seed) != 0 && !(p.omit && seed == own) {
			seeds = append(seeds, seed.String())
		}
	}
	return seeds
}

// addrSet has a bit for each address.
type addrSet uint64

func bit(addr netip.AddrPort) addrSet { return 1 << addr.Addr().As4()[3] }

func runFleet(w *world, sc scenario) {
	f := &fleet{world: w, invited: map[identity]*lineage{}}
	w.inspect, w.watched = f.observe, recordPrefix
	for _, s := range append(slices.Clip(sc), step{verb: "heal"}) {
		w.log(s)
		fleetActions[s.verb](f, s)
		w.observe()
	}
	for !f.checked.stores {
		w.wait(time.Second)
		if slices.ContainsFunc(f.hosts[:], func(h *fleetHost) bool { return h.up && !h.ready && f.awaitsLost(h) }) {
			f.checked.members, f.checked.stores = false, false
		}
	}
}

func (f *fleet) create(s step) {
	f.prepare(s)
	for i, m := range f.machines {
		m.settings.EventHandlers = []string{"entry:" + recordPrefix + "=entry", "user=event"}
		service := fmt.Appendf(nil, `[{"id": "own", "name": %q, "port": 80, "weights": {"passing": 1}}]`, hostName(i))
		f.ok(json.Unmarshal(service, &m.settings.Services))
		if f.hosts[i] = (&fleetHost{machine: m, disk: newDisk()}); f.model.invited {
			f.hosts[i].edited.identity = identity{1, 1}
		}
	}
}

func (f *fleet) configure(h *fleetHost, s step) {
	if s.option("name") != "" {
		h.edited.name = s.number("name")
	}
	if s.option("key") != "" {
		h.edited.key = s.number("key")
	}
	if s.option("conflict") != "" {
		h.edited.adopts = s.option("conflict") == "adopt"
	}
	if seeds := s.option("seeds"); seeds != "" {
		h.edited.seedList, h.edited.seedName, h.edited.omit = 0, "", s.has("omit")
		for name := range strings.SplitSeq(seeds, ",") {
			if i, ok := parseHost(name); ok {
				h.edited.seedList |= bit(f.hosts[i].addr)
			} else {
				h.edited.seedName = name + seedDomain
			}
		}
	}
}

func (f *fleet) publish(s step) {
	var addrs []netip.AddrPort
	for _, h := range s.hosts {
		addrs = append(addrs, f.hosts[h].addr)
	}
	f.names.set(s.option("as")+seedDomain, addrs)
	f.changed(0)
}

func (f *fleet) start(h *fleetHost, s step) {
	addr := h.addr
	if n := s.number("addr"); n > 0 {
		addr = address(n)
	}
	if h.process != nil || f.inUse(addr) {
		return
	}
	if s.has("wiped") {
		f.wipe(h.machine)
	}
	for _, o := range f.hosts {
		o.silent = o.silent && o != h && o.addr != addr
	}
	cfg := &h.settings
	if f.model.invited {
		f.enrol(h, s)
	}
	f.started(h, addr, s.has("wiped"))
	cfg.Bind, cfg.RetryJoin, cfg.KVConflict = addr.String(), nil, "wait"
	if h.adopts {
		cfg.KVConflict = "adopt"
	}
	if !f.model.invited {
		h.identity.apply(cfg)
		cfg.RetryJoin = h.seedTexts(addr)
	}
	f.wire()
	h.process = f.launch(cfg, 0, &h.site)
	f.checkMove(h)
}

func (f *fleet) stop(h *fleetHost, s step) {
	p := h.process
	if p == nil {
		return
	}
	f.world.observe()
	f.stopping(h, s.verb)
	crashed := f.halt(h.machine, s.verb)
	if !crashed {
		f.checkScripts(h, p)
	}
	f.stopped(h, s.verb, crashed)
	f.checkFiles(h)
}

func (f *fleet) await(h *fleetHost, _ step) {
	for end := after(12 * time.Second); h.process != nil && !h.ready && !passed(end); {
		f.next(time.Second)
	}
}

func (f *fleet) disturb(s step) {
	if len(s.hosts)+len(f.model.fault.hosts) == 0 {
		return
	}
	f.model.fault, f.rewired = s, time.Now()
	f.wire()
	for _, h := range f.hosts {
		h.tied, h.saved = 0, 0 // only seeds must end a partition
	}
	f.changed(0)
}

func (f *fleet) put(s step) {
	for _, i := range s.hosts {
		h := f.hosts[i]
		if h.process == nil || f.pending[hostName(i)] {
			continue
		}
		r := &record{key: fmt.Sprint(recordPrefix, len(f.records)), writer: h}
		f.records = append(f.records, r)
		f.send(h, api.KVWrite{Key: r.key, Value: []byte(r.key)}, func() { f.confirmed(r) })
	}
	f.finish()
}

// delete keeps the first entries of each store, by which the model recognizes it.
func (f *fleet) delete(h *fleetHost, _ step) {
	for _, r := range slices.Backward(h.listed) {
		if h.process != nil && !r.first {
			r.deleted = true
			f.send(h, api.KVWrite{Key: r.key, Delete: true}, func() {})
			f.finish()
			return
		}
	}
}

func (f *fleet) send(h *fleetHost, req api.KVWrite, confirmed func()) {
	ready, barred := h.ready && passed(f.quiet.Add(healBound)), h.barred
	f.wrote()
	f.background(hostName(h.index), func() error {
		// The next step must be able to come before the write has spread.
		_, err := h.process.rpc.KVChange(f.t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{req}, NoWait: true})
		return err
	}, func(err error) {
		f.wrote()
		switch {
		case err == nil && h.suspended():
			f.fail(h, "conflict: write accepted", "has confirmed %s", req.Key)
		case err == nil && f.model.invited && h.founded == no:
			f.fail(h, "founding: write accepted", "has confirmed %s", req.Key)
		case err == nil:
			confirmed()
		case ready:
			f.fail(h, "entries: refused without a reason", "is ready, but: %v", err)
		case barred:
			f.checkError(h, err)
		}
	})
}

// fire sends an event. For hosts of other clusters, it is from before any later join.
func (f *fleet) fire(h *fleetHost, _ step) {
	if h.process == nil {
		return
	}
	e := &event{index: len(f.events), sender: h.index, at: time.Now()}
	for _, g := range f.hosts {
		apart := g.identity != h.identity || h.identity == identity{} && h.knows&g.bit() == 0
		e.past[g.index] = apart && g.up && h.ready && len(g.held) > 0 && len(h.held) > 0 && !g.mayHave(h.lineages[0])
	}
	f.events = append(f.events, e)
	_ = f.call(func(ctx context.Context) error { // only its runs are checked
		return h.process.rpc.UserEvent(ctx, "job", fmt.Append(nil, e.index), false)
	})
}

func (f *fleet) adopt(h *fleetHost, s step) {
	if h.process == nil {
		return
	}
	h.ordered = !s.has("check")
	err := f.command(h, s, func(ctx context.Context, p *process) error {
		_, err := p.rpc.ClusterAdopt(ctx, api.ClusterRequest{Check: s.has("check")})
		return err
	})
	if f.checkFiles(h); err == nil && h.ordered && h.barred {
		f.fail(h, "adopt: confirmed without a file", "had %v", h.held)
	}
	h.ordered = false
}

func (f *fleet) merge(h *fleetHost, s step) {
	if h.process == nil {
		return
	}
	anchor := f.anchor(h)
	barred := h.barred && len(f.storesAround(h)) == 2
	if !s.has("check") {
		f.allowMerge(f.around(h))
		h.knows, h.shuns = h.knows|h.shuns, 0
	}
	err := f.command(h, s, func(ctx context.Context, p *process) error {
		_, err := p.rpc.ClusterMerge(ctx, api.ClusterRequest{Check: s.has("check")})
		return err
	})
	if err == nil && barred && !s.has("check") {
		h.mergesWith = anchor
	}
}

// command runs adopt or merge. Both must work in a conflict.
func (f *fleet) command(h *fleetHost, s step, call func(context.Context, *process) error) (err error) {
	p, due := h.process, h.barred && passed(h.joined) && !slices.ContainsFunc(f.seeds(h), f.awaitsLost)
	f.changed(0)
	done := make(chan error, 1)
	go func() {
		done <- call(f.t.Context(), p)
		p.signal()
	}()
	if s.option("kill") != "" {
		f.wait(s.duration("kill"))
		f.world.observe()
		confirmed := len(done) > 0
		if f.stop(h, step{verb: "kill"}); !confirmed {
			return errors.Join(context.Canceled, <-done)
		}
	}
	for len(done) == 0 {
		f.next(time.Second)
	}
	f.changed(0)
	if err = <-done; err != nil && due {
		f.fail(h, "conflict: the remedy fails", "%v: %v", s, err)
	}
	return err
}

func (f *fleet) join(s step) {
	h, to := f.hosts[s.hosts[0]], f.hosts[s.hosts[1]]
	if h.process == nil || to.process == nil || h == to {
		return
	}
	reaches := f.reaches(h, to)
	if reaches {
		f.joining(h, to)
	}
	err := f.call(func(ctx context.Context) error {
		resp, err := h.process.rpc.JoinWith(ctx, api.JoinRequest{Existing: []string{to.addr.String()}, Force: true})
		f.log(resp.Entries)
		return err
	})
	f.changed(0)
	if err == nil && !reaches {
		f.fail(h, "join: confirmed without effect", "%v", s)
	} else if err != nil && reaches {
		f.fail(h, "join: refused without a reason", "%v: %v", s, err)
	}
}
