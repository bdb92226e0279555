// Package dnsbridge builds the DNS zone of an agent from its view of the cluster, and serves it.
// Convert has the rules for which names a member gets. The names themselves are in dnsserver/zone.
package dnsbridge

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/advertise"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/dnsserver"
	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Config has the settings of a Bridge. Settings creates it from the settings of an agent.
type Config struct {
	Zone   zone.Config      // New sets Self and Serial
	Server dnsserver.Config // Addr is a value of dns_addr; New sets the functions, keys and signer
	// AwaitTakenAddr lets Start succeed if another program has the address, which is then taken over
	// when it is free. It is for the default address.
	AwaitTakenAddr bool
	// RTT returns the estimated round-trip times to members, for answers that are ordered by
	// distance. Times that differ by less than Band count as equal. Nil means that no time is
	// known.
	RTT  func() map[string]time.Duration
	Band time.Duration
	// Ready reports whether the view is reliable. Until then, clients get SERVFAIL, never NXDOMAIN.
	// It is called for each query; nil means always. With AwaitSync, the same applies until the
	// view is synced.
	Ready     func() bool
	AwaitSync bool
	// StaleLimit is how long mass removals at other DNS servers are held; 0 turns this off.
	StaleLimit time.Duration
	// Confidence returns the present reliability of the view, for the status. Nil means that of the
	// last change of the view.
	Confidence func() view.Confidence
	// Sites adds the names of other sites and of failover. Without it, they get SERVFAIL.
	Sites       *sites.Directory
	SigningKeys []string // files of keys that sign the zone
	Replication config.Replication
	Log         hclog.Logger // nil: none
	// Inherited are the sockets from Release of the last run. The caller closes them after Start.
	Inherited []*os.File
}

// Bridge serves a view as a zone. Its methods are safe for concurrent use.
type Bridge struct {
	cfg         Config
	log         hclog.Logger
	store       *view.Store
	server      *dnsserver.Server
	signer      atomic.Pointer[dnssec.Signer] // nil: DNSSEC is off
	replication *replication
	empty       *zone.Zone // used until the view is reliable
	refusals    refusals

	addrs     atomic.Pointer[[]address]
	listening []string // each address that open has opened
	distances atomic.Pointer[zone.Distances]
	resumed   context.Context // ends when the inherited sockets are served
	resume    context.CancelFunc

	writing sync.Mutex // held while zone changes
	zone    atomic.Pointer[zone.Zone]

	applying  sync.Mutex // guards follower and sites
	follower  follower
	sites     siteZones
	used      atomic.Bool   // the zone was used since follow last handled a change
	postponed atomic.Bool   // follow has postponed an update, so the next use must make it
	wanted    chan struct{} // capacity 1; ends the wait of postponeUpdate
	unsynced  atomic.Bool   // AwaitSync is set, and the view is not synced
	stale     atomic.Int64  // members that are shown as stale
	lapsed    atomic.Bool   // members that may be alive are missing in the zone
	problems  atomic.Int64  // names that cannot be published unchanged
	changed   atomic.Int64  // time of the last change, in ns since 1970
	cancel    context.CancelFunc
	ctx       context.Context
	wg        sync.WaitGroup
}

// New validates the settings, reads the keys, and returns a bridge with an empty zone. The bridge
// does nothing before Start.
func New(cfg Config, store *view.Store) (*Bridge, error) {
	b := &Bridge{cfg: cfg, log: cfg.Log, store: store, wanted: make(chan struct{}, 1)}
	if b.log == nil {
		b.log = hclog.NewNullLogger()
	}

	// Secondary servers copy the zone only if its serial has risen. So the serial starts with the
	// time, which is higher after a restart. A secondary can still be ahead if the zone had changed
	// more than once a second for long; Bridge.advance then raises the serial.
	cfg.Zone.Self = store.Load().Local
	cfg.Zone.Serial = uint32(time.Now().Unix())
	empty, err := zone.New(cfg.Zone)
	if err != nil {
		return nil, fmt.Errorf("dns: %w", err)
	}
	if cfg.Sites == nil {
		// Without a source for other sites, the zone cannot be sure that their names do not exist.
		empty = empty.WithSites(zone.Sites{Unknown: true})
	}
	if err := checkAddrs(cfg); err != nil {
		return nil, err
	}

	// Set the state that applies until the first view arrives.
	b.addrs.Store(new([]address))
	b.zone.Store(empty)
	b.unsynced.Store(cfg.AwaitSync)
	b.empty = empty.WithTrust(zone.NotReady)
	b.distances.Store(&zone.Distances{Band: cfg.Band})
	b.follower.log = b.log
	b.sites = siteZones{cfg: cfg.Zone, log: b.log}
	b.changed.Store(time.Now().UnixNano())

	if b.replication, err = newReplication(b); err != nil {
		return nil, fmt.Errorf("dns: %w", err)
	}

	signer, err := newSigner(cfg.SigningKeys, empty)
	if err != nil {
		return nil, fmt.Errorf("dns: %w", err)
	}
	b.signer.Store(signer)

	b.refusals = refusals{log: b.log, local: advertise.LocalNetworks, last: map[netip.Prefix]time.Time{}}
	if b.server, err = dnsserver.New(b.serverConfig()); err != nil {
		return nil, err
	}

	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.resumed, b.resume = context.WithTimeout(b.ctx, resumeLimit)
	return b, nil
}

// serverConfig returns the settings for a DNS server that answers from this bridge.
func (b *Bridge) serverConfig() dnsserver.Config {
	// The server does not open its addresses itself: Bridge.Start does, because it can wait for
	// addresses that the host does not have yet.
	server := b.cfg.Server
	server.ListenLater = server.Addr != ""

	server.Signer = b.signer.Load()
	server.Source = b.source
	server.Status = b.status
	server.Distances = b.distances.Load
	server.Keys = b.replication.keys.Load()
	server.Transfers = b.replication.transfers
	server.RecursionRefused = func(client netip.Addr) { b.refusals.add(client, time.Now()) }
	server.Report = func(err error) {
		b.log.Error("new DNS credentials are invalid; the old ones stay in use", "error", err)
	}
	return server
}

// source returns the zone for queries. It contains its level of trust.
func (b *Bridge) source() *zone.Zone {
	if z := b.reliableZone(); z != nil {
		return z
	}
	return b.empty
}

// reliableZone returns the up-to-date zone, or nil until the view is reliable. It counts as a use of the
// zone.
func (b *Bridge) reliableZone() *zone.Zone {
	if !b.used.Load() {
		b.used.Store(true)
	}
	b.catchUp()
	if !b.ready() {
		return nil
	}
	return b.zone.Load()
}

// zoneForSecondaries returns the zone for secondaries. It is nil if members may be missing in it: secondaries
// answer NXDOMAIN for names that they do not have, so they should keep their older copy.
func (b *Bridge) zoneForSecondaries() *zone.Zone {
	z := b.reliableZone()
	if b.lapsed.Load() {
		return nil
	}
	return z
}

// ready reports whether the view can be used for answers.
func (b *Bridge) ready() bool { return !b.unsynced.Load() && (b.cfg.Ready == nil || b.cfg.Ready()) }

// Start builds the first zone and serves it. If the address is in use, the error wraps
// errno.AddrInUse, unless AwaitTakenAddr is set. After an error, nothing is left running. It must be
// called at most once.
func (b *Bridge) Start() error {
	newer := b.update()
	if err := b.server.Start(); err != nil {
		if errors.Is(err, dnsserver.ErrTLS) {
			return fmt.Errorf("cannot serve DNS over TLS on %s: %w; choose another address with -dns-tls-addr",
				b.cfg.Server.TLSAddr, err)
		}
		return err
	}
	if err := b.listen(); err != nil {
		return errors.Join(err, b.server.Close())
	}

	b.replication.start(b.notifySource())
	b.wg.Go(func() { b.follow(newer) })
	b.wg.Go(b.measure)
	if b.byDistance() {
		b.distances.Store(&zone.Distances{RTT: b.cfg.RTT(), Band: b.cfg.Band})
		b.wg.Go(b.keepDistances)
	}

	for _, addr := range b.Addrs() {
		b.logAddr(addr)
	}
	b.wg.Go(b.followAddrs)
	if tls := b.server.TLSAddr(); tls != "" {
		b.log.Info("serving DNS over TLS", "addr", tls)
	}
	return nil
}

// TLSAddr returns the listen address of DNS over TLS, or "" if it is off.
func (b *Bridge) TLSAddr() string { return b.server.TLSAddr() }

// Close stops the server and waits for all goroutines. It may be called more than once, and without
// Start.
func (b *Bridge) Close() error {
	b.cancel()
	b.wg.Wait()
	b.replication.close()
	return b.server.Close()
}

// After each update, the bridge pauses for a multiple of the time that the update took, and then
// applies all changes since. So updates use at most a fixed share of one core. At 10,000 members,
// an update takes a fraction of a millisecond, so the pause has no visible effect.
//
// An update builds a changed member again with all its instances. So while this host has many, the
// pause also grows with their number, and a series of registrations shares few updates.
const (
	restFactor              = 4
	instancesPerMillisecond = 50
	maxRest                 = 50 * time.Millisecond
)

// restAfter returns the pause after an update. The caller must not hold applying.
func (b *Bridge) restAfter(took time.Duration) time.Duration {
	rest := restFactor * took
	b.applying.Lock()
	defer b.applying.Unlock()
	if self, listed := b.follower.last.Member(b.follower.last.Local); listed {
		rest = max(rest, time.Duration(len(self.Registered)/instancesPerMillisecond)*time.Millisecond)
	}
	return min(rest, maxRest)
}

// On many agents, the zone is seldom used. After unusedTime without a query, changes are collected
// for unusedDelay, or until the next query, which waits for them.
const (
	unusedTime  = 10 * time.Second
	unusedDelay = 30 * time.Second
)

// follow applies each new view of the cluster to the zone, until the bridge is closed. To save work,
// it skips views until the agent has synced with its cluster, and postpones updates while the zone
// gets no queries. newer has the channels that signal the next change of this site or another one.
func (b *Bridge) follow(newer sites.Changes) {
	lastUse := time.Now()
	lastChange := time.Now()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-newer.Local:
		case <-newer.Sites:
		}

		// Until the view is synced, no query is answered from the zone.
		snap, changed := b.store.Watch()
		if b.unsynced.Load() && !snap.Confidence.Synced {
			newer = sites.Changes{Local: changed}
			continue
		}

		// Queries only set b.used, so the time of the last query is unknown. Assume the earliest
		// possible time, that of the previous change, so that an old query does not count as recent.
		if wasUsed := b.used.Swap(false); wasUsed {
			lastUse = lastChange
		}
		lastChange = time.Now()

		// The first synced view, and a zone that other servers copy, are never postponed.
		unused := time.Since(lastUse) > unusedTime
		if unused && !b.unsynced.Load() && !b.replication.active() {
			newer = b.postponeUpdate()
			continue
		}

		// Rest in proportion to the time that the update took, which limits its share of a core.
		start := time.Now()
		newer = b.update()
		rest := b.restAfter(time.Since(start))
		if rest <= 0 {
			continue
		}
		if life.Sleep(b.ctx, rest) != nil {
			return
		}
	}
}

// postponeUpdate updates the zone after unusedDelay, or at its next use.
func (b *Bridge) postponeUpdate() sites.Changes {
	b.postponed.Store(true)
	defer b.postponed.Store(false)
	timer := time.NewTimer(unusedDelay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-b.wanted:
	case <-b.ctx.Done():
	}
	return b.update()
}

// catchUp updates the zone before a use, if follow has not applied the newest view yet.
func (b *Bridge) catchUp() {
	// The view has just become synced, so the agent already reports that it is ready.
	if b.unsynced.Load() && b.store.Roster().Confidence.Synced {
		b.update()
	}

	// The update was postponed. Wake follow, because the zone is in use again.
	if b.postponed.Load() {
		b.update()
		select {
		case b.wanted <- struct{}{}:
		default: // a signal is already pending
		}
	}
}

// edit replaces the zone by the result of f, and reports whether its serial changed.
func (b *Bridge) edit(f func(*zone.Zone) *zone.Zone) (now *zone.Zone, changed bool) {
	b.writing.Lock()
	defer b.writing.Unlock()
	old := b.zone.Load()
	now = f(old)
	b.zone.Store(now)
	return now, now.Serial() != old.Serial()
}

// advance gives a zone a later serial than a secondary has.
func (b *Bridge) advance(origin string, past uint32) {
	_, changed := b.edit(func(z *zone.Zone) *zone.Zone { return z.Advance(origin, past) })
	if changed {
		b.replication.changed() // for the other secondaries
	}
}

// updateSize is the number of members in one update of the zone. It limits the memory of a join. Each
// update then copies most names, so a smaller one takes longer.
const updateSize = 2048

// update applies the newest view and sites, and returns how to wait for the next.
func (b *Bridge) update() sites.Changes {
	b.applying.Lock()
	defer b.applying.Unlock()
	if b.cfg.Sites == nil {
		snap, newer := b.store.Watch()
		b.apply(snap, nil)
		return sites.Changes{Local: newer}
	}
	state, changes := b.cfg.Sites.Watch()
	b.apply(state.Local, b.sites.update(state))
	return changes
}

// apply updates the zone from a view of the cluster. others has the zones of the other sites and the
// failover routes, or is nil if they are unchanged. Both change in one step, so that a route never
// leads to a site without instances. The caller holds applying.
func (b *Bridge) apply(snap *view.Snapshot, others *zone.Sites) {
	lastRev := b.follower.last.Rev
	alreadyApplied := lastRev > 0 && snap.Rev <= lastRev
	if alreadyApplied && others == nil {
		return
	}

	touched := b.follower.touched(snap)     // the members to update
	b.stale.Store(int64(snap.Marks.Held())) // failed members that stay in the answers
	trust := zone.Trusted
	if snap.Confidence.Isolated || snap.Confidence.Stale {
		trust = zone.Doubtful
	}

	// Lapsed means that the agent appears isolated, and has stopped answering with members that may
	// be alive. Secondary servers must not copy such a zone. So b.lapsed is set before the zone
	// changes, and cleared only afterwards.
	lapsed := snap.Confidence.Lapsed
	if lapsed {
		b.lapsed.Store(true)
	}
	next, zoneChanged := b.edit(func(z *zone.Zone) *zone.Zone {
		z = b.follower.update(z, snap, touched)
		if others != nil {
			z = z.WithSites(*others)
		}
		return z.WithTrust(trust)
	})
	b.lapsed.Store(lapsed)

	readinessChanged := b.updateReadiness(snap)
	if zoneChanged || readinessChanged {
		b.changed.Store(time.Now().UnixNano())
		b.replication.changed()
		problems := next.Problems()
		b.problems.Store(int64(len(problems)))
		b.follower.report(problems)
	}
}

// updateReadiness records whether the bridge must still wait for a synced view, and reports whether
// that has changed. After the wait, the bridge also serves the sockets that it has inherited.
func (b *Bridge) updateReadiness(snap *view.Snapshot) (changed bool) {
	waiting := b.cfg.AwaitSync && !snap.Confidence.Synced
	wasWaiting := b.unsynced.Swap(waiting)
	if !waiting {
		b.resume()
	}
	return waiting != wasWaiting
}

// Build returns the zone of the newest view, without serving it.
func Build(cfg Config, store *view.Store) (*zone.Zone, error) {
	cfg.Server = dnsserver.Config{Addr: "127.0.0.1:0"}
	cfg.SigningKeys = nil
	cfg.Replication = config.Replication{}
	b, err := New(cfg, store)
	if err != nil {
		return nil, err
	}
	b.update()
	return b.zone.Load(), b.Close()
}
