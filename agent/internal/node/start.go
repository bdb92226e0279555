package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/frontend"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/logs/syslog"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
)

// eventLogSize is the number of events by which a stream may be behind: two seconds at the maximum rate.
const eventLogSize = 8192

// Start starts the agent and joins the configured members. After an error, everything that was
// started has been stopped again.
func (a *Agent) Start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			_ = a.Stop(ctx) // the first error matters more
		}
	}()

	began := time.Now()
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
	// Programs that were written for Serf wait for this exact text.
	a.log.Info("Serf agent starting", "node", a.cfg.NodeName, "gossip", a.opts.Version)

	// Lock and check the files. The key of an invitation may replace only a keyring that no agent
	// has used, and an agent's folder in data_dir counts as such a use. So save the key before
	// openDataDir creates that folder.
	if err := a.lockFiles(); err != nil {
		return err
	}
	if err := a.cluster.SaveInvitedKey(); err != nil {
		return err
	}
	if err := a.openDataDir(); err != nil {
		return err
	}
	a.concealOutput()
	a.recordCrashes()
	if err := registry.CheckFile(a.servicesFile()); err != nil {
		return err
	}

	// Start the parts from the bottom up. They stop in reverse order.
	if err := a.startEvents(); err != nil {
		return err
	}
	if err := a.openCluster(); err != nil {
		return err
	}
	if err := a.openKV(); err != nil {
		return err
	}
	a.chooseDatacenter()
	a.startInstalls()
	a.startServices()
	a.openSites()
	a.startRollouts()
	a.openBackend()

	// Open the ports, and join the cluster.
	if err := a.listen(); err != nil {
		return err
	}
	a.life.OnStop("gateway", a.gateway.Stop) // before the cluster stops, which sends its last entries
	a.gateway.Configure(a.cfg.Sites)
	if a.joined, err = a.cluster.JoinSeeds(ctx); err != nil {
		return err
	}

	// Under systemd, host.Store keeps the DNS sockets open from this run to the next.
	if a.dns != nil && a.host.Store != nil {
		a.life.OnStop("DNS sockets", a.storeSockets)
	}
	a.handlers.Resume()
	a.startWatchdog(began)
	return nil
}

// storeSockets hands the DNS sockets to systemd when the agent stops, so that queries wait for its
// next run.
func (a *Agent) storeSockets(context.Context) error {
	for _, f := range a.dns.Release() {
		if err := a.host.Store(f); err != nil {
			a.log.Warn("lookups fail until the agent runs again", "err", err)
		}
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
	_, events, err := handler.SplitEntries(a.cfg.EventHandlers)
	if err != nil {
		return err
	}
	specs, err := handler.ParseAll(events)
	if err != nil {
		return err
	}

	saved, err := a.takeSavedEvents()
	if err != nil {
		return err
	}

	a.events = event.NewLog(eventLogSize)
	a.pipeline = event.StartPipeline(event.PipelineConfig{
		Out:        a.events,
		Coalesce:   event.DefaultCoalesceConfig(),
		Superseded: a.receipts.Superseded,
	})

	a.handlers = handler.Start(handler.Config{
		Events:  a.events,
		Self:    a.handlerSelf,
		Logger:  a.log,
		Timeout: a.cfg.HandlerTimeout,
		Watch:   a.receipts,
		Shell:   a.host.Shell,
		Saved:   saved,
		Save:    a.saveEvents,

		BeforeUser: a.cluster.SaveEvents,
		Ran: func(command string, took time.Duration, _ error) {
			metrics.AddSample([]string{"agent", "invoke", cluster.MetricName(command)}, float32(took.Seconds()*1000))
		},
	}, specs)

	a.life.OnStop("handlers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, handlerGrace)
		defer cancel()
		if err := a.handlers.Stop(ctx); err != nil {
			a.log.Warn("event handlers are still running; the agent does not stop them")
		}
		return nil
	})
	a.life.OnStop("events", func(context.Context) error {
		a.pipeline.Stop()
		a.events.Close()
		return nil
	})
	return nil
}

// handlerSelf describes this agent to scripts.
func (a *Agent) handlerSelf() handler.Self { return handler.Self{Name: a.cfg.NodeName, Tags: a.Tags()} }

// emit sends an event to the handlers and the streams. A user event is skipped unless this agent is
// in its audience. Otherwise its arrival is recorded for receipts, and so is its loss.
func (a *Agent) emit(e event.Event) {
	user, _ := e.(*event.User)
	if user != nil {
		user = user.Unwrapped()
		if !a.inAudience(user.Audience) {
			return
		}
		e = user
		a.receipts.Heard(user)
	}
	if m, ok := e.(*event.Member); ok && m.Kind == event.TypeMemberReap {
		a.forgetBalancers(m.Members)
	}

	queued := a.pipeline.Emit(e)
	if !queued {
		metrics.IncrCounter([]string{"gossip", "events", "dropped"}, 1)
		if user != nil {
			a.receipts.Gone(user)
		}
	}
}

// inAudience reports whether an event is meant for this agent.
func (a *Agent) inAudience(audience event.Audience) bool {
	if audience == (event.Audience{}) {
		return true
	}
	var instances []service.Instance
	if m, ok := a.View().Load().Member(a.cfg.NodeName); ok {
		instances, _ = m.Instances() // the DNS server logs tags that cannot be read
	}
	return audience.Includes(a.cfg.NodeName, instances)
}

// openCluster prepares the membership, without listening yet. The hooks for the sites, the catalog
// and the rollback detector are closures, because these parts are created later.
func (a *Agent) openCluster() error {
	a.life.OnStop("cluster", a.cluster.Stop)
	return a.cluster.Open(
		cluster.Place{
			Addrs:       a.addrs,
			Dir:         a.dataDir,
			Unusable:    a.dataDirErr,
			FormerNames: a.formerNames(),
			Transport:   a.host.Transport,
			DNS:         a.host.DNS,
			Now:         a.host.Now,
			DialService: a.host.DialService,
		},
		cluster.Hooks{
			Emit:    a.emit,
			Quit:    a.quit,
			Renamed: a.folder.ForgetFormerNames,
			Sites: func() (failover, ruled func(string) bool, up bool) {
				state := a.sites.Load()
				return state.CanFailOver, state.HasRule, state.AnyUp()
			},
			Forget: func(member string) { a.catalog.Forget(member) },
		},
	)
}

// openBackend creates the backend, which carries out the operations of clients on all other parts.
func (a *Agent) openBackend() {
	a.backend = backend.New(a.life, backend.Config{
		Self:          a.cfg.NodeName,
		ClusterName:   a.cfg.Cluster,
		Version:       a.opts.Version,
		Invited:       config.Invited(a.cfg),
		EnableScripts: a.cfg.EnableScriptChecks,
		Cluster:       a.cluster,
		View:          a.View(),
		Entries:       a.kv,
		Identity:      a.identity,
		Found:         a.storeSync.Found,
		Externals:     a.externals,
		Registry:      a.services,
		CheckRuns:     a.checkRuns,
		Updates:       a.updates,
		Balancers:     a.balancers,
		Reload:        reloadHook(a.opts.Reloader),
		Events:        a.events,
		Handlers:      a.handlers,
		Receipts:      a.receipts,
		Logs:          a.logs,
		Deploys:       a.backendDeploys(),
		Sites:         a.sites,
		Gateway:       a.gateway,
		Folders:       a.folders,
		NoDefaultDir:  a.noDefaultDir,
		Hang:          a.watchdog.Err,
	})

	a.backend.SetCredentials(credentialFiles(a.cfg))
	a.backend.FollowTokens()
	a.backend.AnswerMembers()
}

// openFrontend creates the servers for RPC and HTTP. They do not listen yet.
func (a *Agent) openFrontend() error {
	f, err := frontend.New(a.life, frontend.Config{
		Settings: a.cfg,
		Addrs:    a.addrs,
		Sockets:  a.host.Sockets,
		Backend:  a.backend,
		Open:     a.openSession,
		Version:  a.opts.Version,
		Logs:     a.logs,
		Quit:     a.quitForFrontend,

		LocalToken:     a.host.LocalToken,
		SaveLocalToken: a.host.SaveLocalToken,
	})
	if err != nil {
		return err
	}
	a.frontend = f
	return nil
}

// listen opens the ports, after all parts exist that answer on them.
func (a *Agent) listen() error {
	if err := a.openFrontend(); err != nil {
		return err
	}

	// Parts stop in reverse order. The cluster is registered a second time, so that it stops before
	// the parts that have started since openCluster.
	a.life.OnStop("cluster", a.cluster.Stop)
	a.life.OnStop("listeners", a.frontend.Stop)

	// Open the gossip port. The cluster gets a description of the saved store, and the entries of
	// this agent's instances that other members should receive before they learn of this start.
	saved := a.identity.Saved()
	saved.EarlyEntries = a.earlyEntries()
	saved.EarlyToSeeds = a.isNewHost() && a.roleGuard.Critical()
	if err := a.cluster.Listen(saved, a.identity.State); err != nil {
		return err
	}

	if err := a.frontend.StartRPC(); err != nil {
		return err
	}
	if err := a.startDNS(); err != nil {
		return err
	}
	return a.frontend.StartHTTP(a.DNSAddr)
}

// newDNS returns the configured DNS server. It does not listen yet.
func (a *Agent) newDNS() (*dnsbridge.Bridge, error) {
	log := a.logs.Logger("dns")
	cfg, err := dnsbridge.Settings(a.cfg, a.opts.Version)
	if err != nil {
		return nil, err
	}

	cfg.Server.Addr = a.addrs.DNS
	cfg.Server.TLSAddr = a.addrs.DNSTLS
	cfg.AwaitTakenAddr = !a.cfg.DNSAddrSet
	cfg.AwaitSync = true
	if a.folder != nil && a.folder.LoopbackCookies() {
		cfg.Server.NoLoopbackCookies = false
	}
	cfg.Log = log
	if s := a.host.Sockets; s != nil { // the host replaces the sockets of the machine
		cfg.Server.PacketConn = s.ListenPacket(a.addrs.DNS)
		cfg.Server.Listener = s.Listen(a.addrs.DNS)
	}
	cfg.Confidence = a.View().Confidence
	cfg.Sites = a.sites
	cfg.Inherited = a.host.Inherited
	if coordinates := a.cluster.Coordinates(); coordinates != nil {
		cfg.RTT = coordinates.Distances
	}
	return dnsbridge.New(cfg, a.View())
}

// startDNS starts the DNS server if it is enabled. If a configured address is in use, the agent
// does not start. If the default address is in use, the agent waits for it in the background,
// because Consul or another agent may run on the same host.
func (a *Agent) startDNS() error {
	// Whatever happens, close the descriptors that were inherited from the last run.
	defer func() {
		for _, f := range a.host.Inherited {
			_ = f.Close()
		}
	}()

	if a.addrs.DNS == "" {
		return nil
	}

	bridge, err := a.newDNS()
	if err != nil {
		return err
	}
	if err := bridge.Start(); err != nil {
		return err
	}

	a.dns = bridge
	a.backend.SetDNS(bridge)
	a.life.OnStop("DNS", func(context.Context) error { return bridge.Close() })
	return nil
}
