package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/errno"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/handler"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/kvhandler"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/rpc"
	"github.com/gossip/gossip/agent/internal/syslog"
)

// eventLog is the number of events by which a stream may be behind: two seconds at the maximum rate.
const eventLog = 8192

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
	if err := a.startEvents(); err != nil {
		return err
	}
	if err := a.openCluster(); err != nil {
		return err
	}
	if err := a.openKV(); err != nil {
		return err
	}
	a.startServices()
	if err := a.listenCluster(); err != nil {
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
	a.joined, err = a.cluster.JoinSeeds(ctx)
	return err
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
			metrics.AddSample([]string{"agent", "invoke", cluster.MetricName(command)}, float32(took.Seconds()*1000))
		},
	}, specs)
	a.life.OnStop("handlers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, handlerGrace)
		defer cancel()
		if err := a.handlers.Stop(ctx); err != nil {
			a.log.Warn("event handlers are still running; they are left alone")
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

// emit sends an event to the handlers and the streams.
func (a *Agent) emit(e event.Event) {
	user, _ := e.(*event.User)
	if user != nil {
		a.receipts.Heard(user)
	}
	if !a.pipeline.Emit(e) {
		metrics.IncrCounter([]string{"gossip", "events", "dropped"}, 1)
		if user != nil {
			a.receipts.Gone(user)
		}
	}
}

func (a *Agent) openCluster() error {
	a.life.OnStop("cluster", a.cluster.Stop)
	return a.cluster.Open(
		cluster.Place{Addrs: a.addrs, Dir: a.dataDir, Transport: a.host.Transport},
		cluster.Hooks{Emit: a.emit, Forget: func(member string) { a.catalog.Forget(member) }, Quit: a.quit},
	)
}

// listenCluster opens the gossip port, after all parts exist that answer other members.
func (a *Agent) listenCluster() error {
	a.cluster.Handle(peer.KindReceipt, a.answerReceipt)
	a.cluster.Handle(peer.KindUndamp, a.answerUndamp)
	a.cluster.Handle(peer.KindHistory, a.answerHistory)
	a.cluster.Handle(peer.KindHealth, a.answerHealth)
	a.life.OnStop("cluster", a.cluster.Stop) // before these parts
	return a.cluster.Listen(a.kv)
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
	cfg.Confidence = a.cluster.Confidence
	if coordinates := a.cluster.Coordinates(); coordinates != nil {
		cfg.RTT = coordinates.Distances
	}
	return dnsbridge.New(cfg, a.View())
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
	a.life.OnStop("DNS", func(context.Context) error { return bridge.Close() })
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
	a.life.Go(func() {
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
		a.life.Go(func() {
			if err := a.rpc.Serve(tls.NewListener(secure, a.tls)); err != nil {
				a.quit(fmt.Errorf("RPC listener with TLS failed: %w", err))
			}
		})
	}
	a.life.Go(func() {
		select {
		case <-a.rpc.Left():
			a.quit(nil)
		case <-a.life.Done():
		}
	})
	a.life.OnStop("RPC", func(context.Context) error {
		a.rpc.Close()
		return nil
	})
	return nil
}
