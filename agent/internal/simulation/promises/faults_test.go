package promises

import (
	"cmp"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent"
)

// machine is a simulated host.
type machine struct {
	*member
	settings   agent.Config
	addr       netip.AddrPort
	clock      time.Duration
	seeds      []string  // the addresses of its seeds
	inviters   []string  // the seeds of its invitation
	seed       bool      // it is in retry_join of the others
	spare      bool      // it never is
	freed      time.Time // when its disk was last full
	filledDisk time.Time // when the disk last became full
	overdue    time.Time // from then on, it may not wait for the entries of a ready seed
	process    *process  // nil: no agent runs
	site       site
	serf       *memberlist.Memberlist
	leaving    *process // its agent still runs, but only its stable release is read
}

func address(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}), 7946)
}

// create prepares all hosts, and starts the first ones.
func (w *world) create(s step) {
	w.prepare(s)
	w.named = s.has("named")
	if w.model.unlisted = w.model.invited && !w.named && !s.has("listed"); w.model.unlisted {
		w.model.rejoin = healBound
	}
	if w.named || w.model.invited {
		w.identities = [2]identity{{name: 1}, {name: 2}}
	}
	for _, m := range w.machines[:s.number("size")] {
		w.start(m, step{})
	}
}

func (w *world) prepare(s step) {
	cfg := agent.DefaultConfig()
	cfg.LogLevel, cfg.RPCAddr, cfg.HTTPAddr, cfg.DNSAddr = "ERR", rpcAddr, httpAddr, dnsAddr
	if w.model.rejoin = healBound; !s.has("defaults") {
		cfg.RetryInterval, cfg.ReconnectInterval, cfg.HealInterval = 2*time.Second, 2*time.Second, 5*time.Second
		w.model.rejoin = quickHeal
	}
	cfg.ReconnectTimeout = cmp.Or(s.duration("reconnect_timeout"), cfg.ReconnectTimeout)
	cfg.TombstoneTimeout, w.model.retention = cfg.ReconnectTimeout, cfg.ReconnectTimeout
	cfg.KVLimit = cmp.Or(s.number("kv_limit"), cfg.KVLimit)
	cfg.EnableCompression = false // it would take a large part of the time
	cfg.EventHandlers, w.model.sites = handlers(s), s.has("sites")
	w.model.awaits = s.has("awaits")
	cfg.AwaitEntryHandlersSet = !w.model.awaits // as false
	w.model.unavailable, w.model.invited = s.number("unavailable"), s.has("invited")
	for h := range w.machines {
		cfg.NodeName, cfg.DataDir = hostName(h), filepath.Join(w.dir, hostName(h))
		w.machines[h] = &machine{member: w.model.members[h], settings: cfg, addr: address(h + 1), seed: h < s.number("size")}
		if w.model.unavailable > 0 {
			w.machines[h].equip(s)
		}
	}
}

func (w *world) start(m *machine, s step) {
	if m.process != nil {
		return
	}
	m.stopSerf()
	w.model.place(m.member, s.number("cluster"))
	before := m.addr
	if n := s.number("addr"); n > 0 {
		m.addr = address(n)
	}
	for w.inUse(m.addr) || w.identities[0] == w.identities[1] && slices.Contains(w.seeds[1-m.cluster], m.addr) { // a seed would join the clusters
		m.addr = netip.AddrPortFrom(m.addr.Addr().Next(), m.addr.Port())
	}
	if s.has("wiped") {
		w.wipe(m)
		w.model.protected = w.model.protected && w.model.anyHost(func(h *member) bool { return h.running && passed(h.settled) })
		m.site.change(func(s *server) { *s = server{host: s.host, setup: s.setup} })
	}
	m.spare = m.spare || s.has("spare")
	unpowered := m.silent
	m.seed, m.silent, m.clock = !m.spare, false, cmp.Or(s.duration("clock"), m.clock)
	if w.model.invited {
		w.enrol(m, s.has("wiped"))
	} else {
		w.identities[m.cluster].apply(&m.settings)
	}
	m.settings.KVLimit = cmp.Or(s.number("kv_limit"), m.settings.KVLimit)
	m.settings.Bind, m.settings.RetryJoin = m.addr.String(), nil
	for _, other := range w.machines {
		if other.addr == m.addr {
			other.silent = false
		} else if other.seed && other.cluster == m.cluster {
			m.settings.RetryJoin = append(m.settings.RetryJoin, other.addr.String())
			w.seeds[m.cluster] = append(w.seeds[m.cluster], other.addr)
		}
	}
	if m.seeds = m.settings.RetryJoin; w.named {
		m.settings.RetryJoin = []string{w.publish(m.cluster)}
	} else if w.model.unlisted {
		m.seeds, m.settings.RetryJoin = m.inviters, nil
	}
	m.limit, w.model.skewed = m.settings.KVLimit, w.model.skewed || m.clock != 0
	w.model.started(m.member, s.has("wiped"), m.addr != before)
	if w.markSeeds(); w.model.unlisted {
		w.model.arrived(m.member)
	}
	if unpowered {
		w.model.rebooted(m.member)
	}
	w.wire()
	if w.model.sites {
		w.configureSite(m)
	}
	m.process = w.launch(&m.settings, m.clock, &m.site)
	w.wireSites()
}

// publish puts the seeds of a cluster into DNS, and returns their name.
func (w *world) publish(cluster int) string {
	var addrs []netip.AddrPort
	for _, m := range w.machines {
		if m.seed && m.cluster == cluster {
			addrs = append(addrs, m.addr)
		}
	}
	name := datacenters[cluster] + seedDomain
	w.names.set(name, addrs)
	return name
}

func (w *world) inUse(addr netip.AddrPort) bool {
	return slices.ContainsFunc(w.machines[:], func(m *machine) bool { return m.addr == addr && (m.process != nil || m.serf != nil) })
}

// startSerf runs a member with the versions and timing of Serf, and without tags. For the model, the
// agent stays stopped: its instances must get no traffic.
func (w *world) startSerf(m *machine, _ step) {
	if m.starts == 0 || w.inUse(m.addr) {
		return
	}
	m.silent = false
	w.model.struck(false)
	w.model.stopped(m.member)
	w.wire()
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.Transport, cfg.LogOutput, cfg.EnableCompression = m.settings.NodeName, must(w.net.Listen(m.addr)), io.Discard, false
	cfg.DelegateProtocolMin, cfg.DelegateProtocolMax, cfg.DelegateProtocolVersion = 2, 5, 5
	cfg.Label = m.settings.Cluster
	if inv, ok := w.invitations[w.identities[m.cluster]]; ok {
		cfg.Label, cfg.SecretKey = inv.Cluster, inv.Key
	}
	list, seeds := must(memberlist.Create(cfg)), m.seeds
	m.serf, m.runsSerf = list, true
	go func() { _, _ = list.Join(seeds) }()
}

func (m *machine) stopSerf() {
	if m.serf != nil {
		m.serf.Shutdown()
		m.serf = nil
	}
}

func (w *world) stop(m *machine, s step) {
	p := m.process
	if p == nil {
		return
	}
	w.observe()
	if m.left = s.verb == "leave" || s.verb == "terminate"; m.left {
		w.model.announced(m.member)
	}
	w.model.stopped(m.member)
	crash := w.halt(m, s.verb)
	if crash {
		w.model.crashed(m.member)
	} else {
		w.observeScripts(m, p)
	}
	hadNoRoom := m.diskFull || crash && !passed(m.freed.Add(spreadBound))
	w.freeDisk(m, s)
	if _, err := os.Stat(filepath.Join(m.settings.NodeDir(), "kv.db")); err != nil && hadNoRoom {
		w.model.unsaved(m.member, time.Time{})
	} else if hadNoRoom {
		w.model.unsaved(m.member, m.filledDisk.Add(-spreadBound))
	}
}

// halt ends an agent. It reports whether the agent had no time to save anything.
func (w *world) halt(m *machine, verb string) (crash bool) {
	p, dir := m.process, m.settings.DataDir
	m.process, m.silent = nil, verb == "poweroff"
	w.wire()
	if crash = (verb == "kill" || verb == "poweroff") && !m.diskFull; crash { // what the agent writes from now on is lost
		w.ok(os.CopyFS(dir+".crash", os.DirFS(dir)))
	}
	if verb == "leave" || verb == "terminate" {
		m.leaving = p
	}
	w.background("stop", func() error {
		defer p.stop()
		switch verb {
		case "leave":
			return p.rpc.Leave(w.t.Context())
		case "terminate":
			return p.agent.Leave(w.t.Context())
		}
		return nil
	}, w.ok)
	w.finish()
	m.founding.ended(!crash && !m.diskFull)
	if m.leaving = nil; crash {
		w.replace(dir, dir+".crash")
	}
	return crash
}

func (w *world) replace(dir, by string) {
	w.ok(os.RemoveAll(dir))
	w.ok(os.Rename(by, dir))
}

// fillDisk puts a file in the place of the data directory. As on a full disk, the agent can
// neither save entries nor create or replace a file. The fault ends when the agent has stopped.
func (w *world) fillDisk(m *machine, _ step) {
	if dir := m.settings.DataDir; m.process != nil && !m.diskFull {
		m.diskFull, m.filledDisk = true, time.Now()
		w.ok(os.Rename(dir, dir+".full"))
		w.ok(os.WriteFile(dir, nil, 0o600))
	}
}

func (w *world) freeDisk(m *machine, _ step) {
	if m.diskFull {
		m.diskFull, m.freed = false, time.Now()
		w.replace(m.settings.DataDir, m.settings.DataDir+".full")
	}
}

// clone runs a copy of a host until it loses the vote about its name, or its time is over.
func (w *world) clone(m *machine, s step) {
	if m.process == nil || m.diskFull {
		return
	}
	settings := m.settings
	settings.Bind, settings.DataDir = address(200).String(), must(os.MkdirTemp(w.dir, "clone"))
	w.ok(os.CopyFS(settings.DataDir, os.DirFS(m.settings.DataDir)))
	if w.model.invited {
		settings.KeyringFile = filepath.Join(settings.DataDir, filepath.Base(settings.KeyringFile))
		for _, h := range w.model.runningIn(m.cluster) { // no partition separates the copy from them
			h.founded = max(h.founded, min(m.founded, maybe))
		}
	}
	w.model.suspend(m.member, s.duration("for"))
	p := w.launch(&settings, m.clock, &site{server: m.site.state()})
	for end := after(s.duration("for")); !passed(end) && !p.exited(); {
		w.wait(time.Second)
	}
	w.background("stop", func() error { p.stop(); return nil }, w.ok)
	w.finish()
}

func (w *world) pause(m *machine, s step) {
	w.model.suspend(m.member, s.duration("for"))
	w.net.Freeze(m.addr, s.duration("for"))
}

func (w *world) disturb(s step) {
	w.model.disturbed(s)
	w.wire()
}

// wire applies the present faults to the network.
func (w *world) wire() {
	w.wireSites()
	w.wirePorts()
	fault := w.model.fault.verb
	affected, silent := map[netip.AddrPort]bool{}, map[netip.AddrPort]bool{}
	for _, m := range w.machines {
		if m.silent {
			silent[m.addr] = true
		}
		if _, taken := affected[m.addr]; m.running || !taken {
			affected[m.addr] = w.model.affected(m.member)
		}
	}
	for addr, is := range affected {
		w.net.DelayAt(addr, 0)
		if is && fault == "slow" {
			w.net.DelayAt(addr, 25*time.Millisecond)
		}
	}
	w.net.Drop(func(from, to netip.AddrPort) bool {
		return silent[from] || silent[to] ||
			(fault == "cut" || fault == "oneway" && affected[to]) && affected[from] != affected[to]
	})
	w.net.Reject(func(network string, from, to netip.AddrPort) bool {
		return fault == "reject" && affected[from] != affected[to] || fault == "noudp" && network == "udp" && affected[to]
	})
}
