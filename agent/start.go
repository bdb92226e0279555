package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/core"
	"github.com/gossip/gossip/agent/internal/crash"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/errno"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/gossip"
	"github.com/gossip/gossip/agent/internal/handler"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/kvhandler"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/rpc"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/syslog"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Two seconds of user events at the maximum rate. On a busy host, packets can arrive this late, and
// streams can fall this far behind.
const (
	eventTimes = 8192 // Lamport times by which an event may come late
	eventLog   = 8192 // events by which a stream may be behind
)

// Start starts the agent and joins the configured members. After an error, everything that was
// started has been stopped again.
func (a *Agent) Start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			_ = a.Stop(ctx) // the first error matters more
		}
	}()
	a.host = host.From(ctx)
	if err := a.startSyslog(); err != nil {
		return err
	}
	if a.addrs, err = a.cfg.Addresses(ctx); err != nil {
		return err
	}
	if a.addrs.Notice != "" {
		a.log.Info(a.addrs.Notice)
	}
	a.log.Info("Serf agent starting", "node", a.cfg.NodeName, "gossip", a.opts.Version) // programs wait for Serf's text
	if err := a.lockFiles(); err != nil {
		return err
	}
	a.openDataDir()
	if err := registry.CheckFile(a.servicesFile()); err != nil {
		return err
	}
	if err := a.restoreTags(); err != nil {
		return err
	}
	if err := a.startEvents(); err != nil {
		return err
	}
	if err := a.openKV(); err != nil {
		return err
	}
	if err := a.startGossip(); err != nil {
		return err
	}
	a.startServices()
	if err := a.startDiscovery(); err != nil {
		return err
	}
	if err := a.openAccess(); err != nil {
		return err
	}
	if err := a.startRPC(); err != nil {
		return err
	}
	if err := a.startDNS(); err != nil {
		return err
	}
	if err := a.startHTTP(); err != nil {
		return err
	}
	if a.joined, err = a.startJoin(ctx); err != nil {
		return err
	}
	if a.cfg.HealInterval > 0 {
		a.spawn(a.heal)
	}
	return nil
}

// startSyslog also sends the log to syslog, if that is configured.
func (a *Agent) startSyslog() error {
	if !a.cfg.EnableSyslog {
		return nil
	}
	feed, err := syslog.Open(a.cfg.SyslogFacility)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSyslog, err)
	}
	a.logs.Tee(feed.Line)
	a.syslog = feed
	return nil
}

// startEvents starts the pipeline, the log and the handlers of events.
func (a *Agent) startEvents() error {
	_, events, err := kvhandler.Split(a.cfg.EventHandlers)
	if err != nil {
		return err
	}
	specs, err := handler.ParseAll(events)
	if err != nil {
		return err
	}
	a.events = event.NewLog(eventLog)
	a.pipeline = event.StartPipeline(event.PipelineConfig{Out: a.events, Coalesce: event.DefaultCoalesceConfig()})
	a.handlers = handler.Start(handler.Config{
		Events:  a.events,
		Self:    a.handlerSelf,
		Logger:  a.log,
		Timeout: a.cfg.HandlerTimeout,
		Watch:   a.receipts,

		Concurrency: a.cfg.HandlerConcurrency, //nolint:staticcheck // still supported
		Ran: func(command string, took time.Duration, _ error) {
			metrics.AddSample([]string{"agent", "invoke", printable(command)}, float32(took.Seconds()*1000))
		},
	}, specs)
	a.onStop("handlers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, handlerGrace)
		defer cancel()
		if err := a.handlers.Stop(ctx); err != nil {
			a.log.Warn("event handlers are still running; they are left alone")
		}
		return nil
	})
	a.onStop("events", func(context.Context) error {
		a.pipeline.Stop()
		a.events.Close()
		return nil
	})
	return nil
}

// handlerSelf describes this agent to scripts.
func (a *Agent) handlerSelf() handler.Self { return handler.Self{Name: a.cfg.NodeName, Tags: a.Tags()} }

// startGossip starts the core and gossip. From then on the members are known.
func (a *Agent) startGossip() error {
	interval, err := gossip.QueryInterval(a.cfg.Profile)
	if err != nil {
		return err
	}
	meta, err := wire.EncodeTags(a.Tags(), uint8(a.cfg.Protocol))
	if err != nil {
		return err
	}
	cfg := a.stateConfig(interval)
	if err := cfg.Validate(); err != nil {
		return err
	}
	a.core = core.New(core.Config{
		State:     state.New(cfg, state.Node{Name: a.cfg.NodeName}),
		View:      a.view,
		Emit:      a.emit,
		Internal:  a.answerKeyQuery,
		Reconnect: a.reconnect,
		Intent:    a.recordIntent,
		Exchanged: func() { signal(a.exchanged) },
		Reaped:    a.forget,
		Quit:      a.loseName,
		Probe:     a.probe,
		Metric:    a.recordMetric,
		Log:       a.logs.Logger("serf"),
	})
	if err := a.restore(); err != nil {
		return err
	}
	ping := probeListener{trustTracker: a.trustTracker, probed: a.probed}
	if a.coordinates != nil {
		ping.Pinger = pinger{a.coordinates, a.logs.Logger("serf")}
	}
	var checkName func(string) error
	if a.cfg.ValidateNodeNames {
		checkName = config.CheckNodeName
	}
	a.openPeers()
	refusals := crash.NewRefusals()
	dialed := func(to netip.AddrPort, err error) {
		a.trustTracker.dialed(to, err)
		refusals.Dialed(to, err)
	}
	// Packets arrive before a.gossip is set, and forwarding an entry needs it. The first comparison
	// of stores fetches the entries that are dropped until then.
	var started atomic.Bool
	receiveEntry := func(raw []byte) {
		if started.Load() {
			a.kv.Receive(raw)
		}
	}
	a.gossip, err = gossip.Start(gossip.Config{
		Name:          a.cfg.NodeName,
		BindAddr:      a.addrs.Bind.Addr().String(),
		BindPort:      int(a.addrs.Bind.Port()),
		AdvertiseAddr: advertiseAddr(a),
		AdvertisePort: int(a.addrs.Advertise.Port()),
		Profile:       a.cfg.Profile,
		Protocol:      uint8(a.cfg.Protocol),
		Cluster:       a.cfg.Cluster,
		ReclaimTime:   a.cfg.ReclaimTimeout,
		Keyring:       a.keyring,
		Compression:   a.cfg.EnableCompression,
		Meta:          meta,
		Transport:     a.host.Transport,
		CheckName:     checkName,
		Ping:          ping,
		Dialed:        dialed,
		PeerMessage:   a.peers.Receive,
		Entry:         receiveEntry,
		Inbox:         a.core,
		Log:           a.logs.Logger("gossip"),
		Std:           a.logs.Std(),
		Observe:       a.recordEvidence,

		SendPlaintext:   a.cfg.EncryptMode == config.EncryptAccept,
		AcceptPlaintext: a.cfg.AcceptsPlaintext(),
	})
	if err != nil {
		return err
	}
	a.onStop("gossip", func(context.Context) error { return a.gossip.Stop() })
	a.startPeers(refusals)
	a.core.Start(a.gossip)
	started.Store(true)
	a.spawn(a.watchTrust)
	a.onStop("core", func(context.Context) error {
		a.core.Stop()
		return nil
	})
	a.spawn(a.rejoin)
	a.spawn(a.repairEvents)
	a.spawn(a.awaitPeers)
	a.spawn(a.contactProbers)
	return a.core.Sync(a.life) // from now on the list contains this agent
}

// advertiseAddr returns the configured advertise address, or "".
func advertiseAddr(a *Agent) string {
	if !a.addrs.Advertise.IsValid() {
		return ""
	}
	return a.addrs.Advertise.Addr().String()
}

// probation is how long a member that left must be seen alive before it is accepted without a join
// intent. Every profile detects a dead member sooner.
const probation = time.Minute

func (a *Agent) stateConfig(gossipInterval time.Duration) state.Config {
	cfg := state.DefaultConfig()
	cfg.Protocol = uint8(a.cfg.Protocol)
	cfg.Tags = a.Tags()
	cfg.EventSizeLimit = a.cfg.UserEventSizeLimit
	cfg.QuerySizeLimit = a.cfg.QuerySizeLimit
	cfg.QueryResponseSizeLimit = a.cfg.QueryResponseSizeLimit
	cfg.GossipInterval = gossipInterval
	cfg.EventBuffer = eventTimes
	cfg.ReconnectInterval = a.cfg.ReconnectInterval
	cfg.ReconnectTimeout = a.cfg.ReconnectTimeout
	cfg.TombstoneTimeout = a.cfg.TombstoneTimeout
	cfg.PruneDelay = a.cfg.BroadcastTimeout + leavePropagateDelay
	cfg.ResolveConflicts = !a.cfg.DisableNameResolution
	cfg.ProbeConflicts = true
	cfg.Probation = probation
	return cfg
}

// emit sends an event to the snapshot, the handlers and the streams.
func (a *Agent) emit(e event.Event) {
	a.healer.observe(e, a.cfg.ReconnectTimeout)
	if a.snapshot != nil {
		a.snapshot.Record(e)
	}
	user, _ := e.(*event.User)
	if user != nil {
		signal(a.eventRepair.news)
		a.receipts.Heard(user)
	}
	if m, ok := e.(*event.Member); ok {
		a.history.Event(time.Now(), m)
		if m.Kind == event.TypeMemberJoin {
			a.kv.Wake()
		}
	}
	if !a.pipeline.Emit(e) {
		metrics.IncrCounter([]string{"gossip", "events", "dropped"}, 1)
		if user != nil {
			a.receipts.Gone(user)
		}
	}
}

// loseName stops the agent after it lost the vote about its name.
func (a *Agent) loseName(reason string) {
	a.log.Warn("shutting down: " + reason)
	a.quit(nil)
}

// newDNS returns the configured DNS server. It does not listen yet.
func (a *Agent) newDNS() (*dnsbridge.Bridge, error) {
	log := a.logs.Logger("dns")
	cfg, err := dnsbridge.Settings(a.cfg, a.opts.Version)
	if err != nil {
		return nil, err
	}
	cfg.Server.Addr, cfg.Server.TLSAddr, cfg.AwaitSync, cfg.Log = a.addrs.DNS, a.addrs.DNSTLS, true, log
	if s := a.host.Sockets; s != nil {
		cfg.Server.PacketConn, cfg.Server.Listener = s.ListenPacket(a.addrs.DNS), s.Listen(a.addrs.DNS)
	}
	cfg.Confidence = a.trustTracker.confidence
	if a.coordinates != nil {
		cfg.RTT = a.coordinates.Distances
	}
	return dnsbridge.New(cfg, a.view)
}

// startDNS starts the DNS server if it is enabled. If a configured address is in use, the agent
// does not start. If the default address is in use, it runs without DNS, because several agents may
// run on one host.
func (a *Agent) startDNS() error {
	if a.addrs.DNS == "" {
		return nil
	}
	bridge, err := a.newDNS()
	if err != nil {
		return err
	}
	err = bridge.Start()
	if errors.Is(err, errno.AddrInUse) && !a.cfg.DNSAddrSet && a.addrs.DNSTLS == "" {
		a.logs.Logger("dns").Warn("no DNS: the default address is taken, perhaps by another agent; choose one with -dns-addr",
			"addr", a.addrs.DNS)
		return nil
	}
	if err != nil {
		return err
	}
	a.dns = bridge
	a.onStop("DNS", func(context.Context) error { return bridge.Close() })
	return nil
}

// startRPC starts the RPC listener. An RPC client can stop the agent.
func (a *Agent) startRPC() error {
	log := a.logs.Logger("agent.ipc")
	l, err := a.listen(a.addrs.RPC)
	if errors.Is(err, errno.AddrInUse) {
		return fmt.Errorf("cannot listen for RPC on %s: the address is taken (%w); choose another with -rpc-addr", a.addrs.RPC, err)
	}
	if err != nil {
		return fmt.Errorf("cannot listen for RPC: %w; choose another address with -rpc-addr", err)
	}
	a.rpcAddr = l.Addr().String()
	if !a.rpcRestricted() && !isLocal(l.Addr()) {
		log.Warn("RPC is open to the network: anyone who can reach this address can control the agent; set rpc_auth, or listen on 127.0.0.1",
			"addr", a.rpcAddr)
	}
	a.rpc = rpc.New(rpc.Config{Access: a.rpcLevel, Watch: a.access.Watch, Logger: log}, a, a.events, a.logs.Ring())
	a.spawn(func() {
		if err := a.rpc.Serve(l); err != nil {
			a.quit(fmt.Errorf("RPC listener failed: %w", err))
		}
	})
	if a.addrs.RPCTLS != "" {
		secure, err := a.openListener("RPC-TLS", a.addrs.RPCTLS)
		if err != nil {
			a.rpc.Close()
			return err
		}
		a.spawn(func() {
			if err := a.rpc.Serve(tls.NewListener(secure, a.tls)); err != nil {
				a.quit(fmt.Errorf("RPC listener with TLS failed: %w", err))
			}
		})
	}
	a.spawn(func() {
		select {
		case <-a.rpc.Left():
			a.quit(nil)
		case <-a.life.Done():
		}
	})
	a.onStop("RPC", func(context.Context) error {
		a.rpc.Close()
		return nil
	})
	return nil
}
