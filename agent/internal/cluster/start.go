package cluster

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/advertise"
	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/core"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view/ready"
	"github.com/gossip/gossip/agent/internal/wire"
)

// eventTimes is the size of the buffer of user events, in Lamport times.
const eventTimes = event.MaxLateness

// Check validates what Open and Listen would use, without writing or listening.
func (c *Cluster) Check() error {
	if _, err := wire.EncodeTags(c.tags.Current(), uint8(c.cfg.Protocol)); err != nil {
		return err
	}
	if _, err := c.stateConfig(); err != nil {
		return err
	}
	_, err := c.discoveryInterface()
	return err
}

// Open reads the tags and members that the last run has saved, and constructs the core and the
// gossip layer. Nothing listens yet.
func (c *Cluster) Open(place Place, hooks Hooks) error {
	c.place = place
	c.hooks = hooks

	c.life.OnStop("tags", func(context.Context) error {
		c.tags.Close()
		return nil
	})
	if err := c.tags.Restore(place.Dir, place.Unusable); err != nil {
		return err
	}
	c.chooseLoopback()
	if err := c.chooseAddress(); err != nil {
		return err
	}

	cfg, err := c.stateConfig()
	if err != nil {
		return err
	}
	c.keys = &Keys{cfg: &c.cfg, keyring: c.keyring, view: c.view, log: c.log}
	c.core = core.New(core.Config{
		State:         state.New(cfg, state.Node{Name: c.cfg.NodeName}),
		View:          c.view,
		Emit:          c.emit,
		Internal:      c.keys.answerKeyQuery,
		Reconnect:     c.reconnect,
		Intent:        c.recordIntent,
		Exchanged:     c.exchanged,
		EventsSkipped: c.recordSkipped,
		Reaped:        c.forget,
		Departed:      c.depart,
		Stores: func() ([]string, bool) {
			store := c.store()
			return store.IDs, store.Shared
		},
		Site:   c.announcedSite,
		Quit:   c.loseName,
		Probe:  c.probe,
		Metric: c.metricNames.record,
		Log:    c.logs.Logger("serf"),
	})

	if err := c.restore(); err != nil {
		return err
	}
	if c.cfg.ReplayOnJoin {
		c.core.Post(state.Replay{})
	}

	if err := c.newGossip(); err != nil {
		return err
	}
	c.keys.core = c.core
	c.keys.gossip = c.gossip
	c.eventRepair = &eventRepair{
		schedule: antientropy.NewRepairer[eventHint](),
		cfg:      &c.cfg,
		core:     c.core,
		peers:    c.peers,
		view:     c.view,
		life:     c.life,
		log:      c.log,
	}
	return nil
}

// newGossip constructs the gossip layer, and connects its callbacks to the parts of the cluster.
func (c *Cluster) newGossip() error {
	meta, err := wire.EncodeTags(c.tags.Current(), uint8(c.cfg.Protocol))
	if err != nil {
		return err
	}

	ping := probeListener{trustTracker: c.trustTracker, probed: c.probed}
	if c.coordinates != nil {
		ping.Pinger = pinger{c.coordinates, c.logs.Logger("serf")}
	}
	var checkName func(string) error
	if c.cfg.ValidateNodeNames {
		checkName = config.CheckNodeName
	}
	dialed := func(to netip.AddrPort, err error) {
		c.trustTracker.dialed(to, err)
		c.refusals.Dialed(to, err)
	}
	tried := func(given, addr string, err error) {
		c.seeds.joinTried(given, addr, err)
		c.warnOfOtherRoute(addr)
	}
	var recognize func(state.Contact) bool
	if c.cfg.Cluster == "" { // with a cluster name, every agent that has it and the key is a member
		recognize = c.recognize
	}
	var advertised string // "" is the bind address
	if addr := c.place.Addrs.Advertise; addr.IsValid() {
		advertised = addr.Addr().String()
	}

	c.gossip, err = gossip.New(gossip.Config{
		Name:          c.cfg.NodeName,
		BindAddr:      c.place.Addrs.Bind.Addr().String(),
		BindPort:      int(c.place.Addrs.Bind.Port()),
		AdvertiseAddr: advertised,
		AdvertisePort: int(c.place.Addrs.Advertise.Port()),
		Profile:       c.cfg.Profile,
		Protocol:      uint8(c.cfg.Protocol),
		Cluster:       c.cfg.Cluster,
		Invited:       config.Invited(c.cfg),
		ReclaimTime:   c.cfg.ReclaimTimeout,
		Keyring:       c.keyring,
		Compression:   c.cfg.EnableCompression,
		Meta:          meta,
		Transport:     c.place.Transport,
		CheckName:     checkName,
		Ping:          ping,
		Dialed:        dialed,
		PeerMessage:   c.peers.Receive,
		Entry:         func(raw []byte) { c.entryMessage(raw) },
		EntryAgain:    func(raw []byte) { c.entryAgain(raw) },
		DirectEntry:   func(raw []byte) bool { return c.directEntry != nil && c.directEntry(raw) },
		Recognize:     recognize,
		BeforeJoin:    c.beforeJoin,
		Hidden:        c.awaitsName,
		Tried:         tried,
		Resolve:       c.seeds.resolveForJoin,
		Suspects:      c.view.SetSuspects,
		Site:          c.adoptSite,
		Inbox:         c.core,
		Log:           c.logs.Logger("gossip"),
		Std:           c.logs.Std(),
		Observe:       func(e gossip.Evidence) { c.history.Add(time.Now(), e.Member, e.Kind, e.Text) },

		SendPlaintext:   c.cfg.EncryptMode == config.EncryptAccept,
		AcceptPlaintext: c.cfg.AcceptsPlaintext(),
	})
	return err
}

// Listen opens the gossip port and contacts the members of the last run. When it returns, the view
// contains this agent. All handlers must be registered before. saved describes the key-value store
// at the start. storeState returns its present state, and must not block.
func (c *Cluster) Listen(saved SavedStore, storeState func() StoreState) error {
	c.store = storeState

	// With new seeds, the host may have moved to another cluster. The members of the last run are
	// then withheld: they neither count as missing nor are contacted until the store has decided.
	withheld := c.hasNewSeeds(saved)
	if withheld {
		c.core.Post(state.Withhold{Members: c.saved().addrs(), Stores: saved.IDs})
		c.log.Info("the seeds have changed; contacting them before the members of the last run")
		c.updateSearch(func(s *ready.Search) { s.Withheld = true })
	} else {
		c.restoreSaved()
	}

	// An agent whose last run was isolated, or had outlived all other members, answers again after
	// a short wait, even if it finds no member.
	if !withheld && c.saved().survived(c.isolatedSince) {
		last := c.saved().lastLost()
		c.updateSearch(func(s *ready.Search) {
			s.Resumed = time.Now()
			s.LastLost = last.name
			s.LostAt = last.lost
		})
		c.reassessAfter(ready.SurvivorWait)
	}

	c.life.OnStop("gossip", func(context.Context) error {
		c.core.Stop()
		defer c.peers.Stop() // stopping the network ends pending requests
		return c.gossip.Stop()
	})
	if err := c.gossip.Listen(); err != nil {
		return err
	}

	c.startPeers()
	c.core.Start(c.gossip)
	c.life.Go(c.watchTrust)
	c.life.Go(c.pollMembers)
	c.life.Go(c.decideHolds)
	c.life.Go(c.askForSite)
	c.sendEarlyEntries(saved, withheld) // before find lets the members know of this agent
	c.life.Go(c.eventRepair.repairEvents)
	c.life.Go(func() { c.find(withheld) })

	if err := c.core.Sync(c.life); err != nil {
		return err
	}
	c.life.Go(c.removeFormerNames)
	c.watchAddresses()
	return c.startDiscovery()
}

// chooseAddress sets the advertise address if neither it nor the bind address is configured.
func (c *Cluster) chooseAddress() error {
	addrs := &c.place.Addrs
	if addrs.Advertise.IsValid() || !addrs.Bind.Addr().IsUnspecified() || c.place.Transport != nil {
		return nil
	}

	choice, err := advertise.Choose(c.seeds.each)
	switch {
	case err != nil:
		return err
	case choice.Local:
		c.log.Warn("other hosts may not reach the address of this agent", "addr", choice.Addr, "reason", choice.Reason)
	case choice.Reason != "":
		c.log.Info("chose the address of this agent", "addr", choice.Addr, "reason", choice.Reason)
	}
	addrs.Advertise = netip.AddrPortFrom(choice.Addr, addrs.Bind.Port())
	c.chosenAddress = &chosenAddress{Choice: choice}
	return nil
}

// Address returns the address of this member. It is known after Open.
func (c *Cluster) Address() netip.Addr {
	return cmp.Or(c.place.Addrs.Advertise.Addr(), c.place.Addrs.Bind.Addr())
}

// quarantine is how long a member that left must be seen alive before it is accepted without a join
// intent. Every profile detects a dead member sooner.
const quarantine = time.Minute

// stateConfig returns the settings of the state machine, and an error if they are invalid.
func (c *Cluster) stateConfig() (state.Config, error) {
	gossipInterval, err := gossip.QueryInterval(c.cfg.Profile)
	if err != nil {
		return state.Config{}, err
	}

	cfg := state.DefaultConfig()
	cfg.Protocol = uint8(c.cfg.Protocol)
	cfg.Tags = c.tags.Current()
	cfg.EventSizeLimit = c.cfg.UserEventSizeLimit
	cfg.QuerySizeLimit = c.cfg.QuerySizeLimit
	cfg.QueryResponseSizeLimit = c.cfg.QueryResponseSizeLimit
	cfg.GossipInterval = gossipInterval
	cfg.EventBuffer = eventTimes
	cfg.ReconnectInterval = c.cfg.ReconnectInterval
	cfg.ReconnectTimeout = c.cfg.ReconnectTimeout
	cfg.TombstoneTimeout = c.cfg.TombstoneTimeout
	cfg.PruneDelay = c.cfg.BroadcastTimeout + leavePropagateDelay
	cfg.ResolveConflicts = !c.cfg.DisableNameResolution
	cfg.ProbeConflicts = true
	cfg.Quarantine = quarantine
	cfg.SkipOldEvents = true
	cfg.StampEvents = true
	cfg.WallClock = c.place.Now
	cfg.HasSeeds = len(c.cfg.StartJoin)+len(c.cfg.RetryJoin) > 0
	cfg.FormerNames = c.place.FormerNames
	return cfg, cfg.Validate()
}

// emit passes an event to the parts of the cluster, and then to its owner.
func (c *Cluster) emit(e event.Event) {
	if c.snapshot != nil {
		c.snapshot.Record(e)
	}

	switch e := e.(type) {
	case *event.User:
		c.eventRepair.schedule.Wake()
	case *event.Member:
		c.history.Event(time.Now(), e)
		c.trustTracker.pruned(e)
		if e.Kind == event.TypeMemberJoin {
			for _, m := range e.Members {
				c.gossip.Admit(m.AddrPort())
			}
			if !c.gossip.InMassStart() { // in a mass start, the frequent digests find the differences
				c.entryRepair.Wake()
			}
		}

		// A failed member that is reaped now was last seen reconnect_timeout ago. The plan takes
		// over the search for it.
		c.mu.Lock()
		c.plan.Observe(e, time.Now().Add(-c.cfg.ReconnectTimeout))
		c.mu.Unlock()
		if e.Kind == event.TypeMemberReap {
			wake(c.replanned)
		}
	}

	c.hooks.Emit(e)
}
