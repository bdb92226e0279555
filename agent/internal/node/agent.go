// Package node puts the parts of one agent together: cluster, entries, catalog, backend and
// listeners. It starts them bottom-up, reloads them, and stops them in reverse. The command line
// turns flags and signals into calls of this package, and package agent offers it to other programs.
package node

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/frontend"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/logs/syslog"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/role"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/gateway"
	"github.com/gossip/gossip/agent/internal/storesync"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/selfcheck"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/x/invitation"
)

// ErrSyslog means that enable_syslog is set, but there is no syslog daemon.
var ErrSyslog = errors.New("syslog setup failed")

// Options are what an agent needs besides its settings.
type Options struct {
	// LogOutput receives the log; nil means none.
	LogOutput io.Writer
	// HoldLog keeps log lines back until ReleaseLog, so that a banner can be printed first.
	HoldLog bool
	// Version is the version in the statistics; may be empty.
	Version string
	// Reloader answers "gossip reload"; nil means that it fails.
	Reloader Reloader
}

// Agent is one agent. All methods are safe for concurrent use. Start and Stop may be called once.
type Agent struct {
	cfg   config.Config
	opts  Options
	addrs config.Addresses
	logs  *logs.Log
	log   hclog.Logger

	invitation *invitation.Invitation // nil without one
	cluster    *cluster.Cluster

	pipeline       *event.Pipeline
	events         *event.Log
	handlers       *handler.Runner
	receipts       *receipt.Store // results of recent user events
	kv             *entries.Store
	newStore       bool // the store has nothing from an earlier run
	storeSync      *storesync.Sync
	identity       *storesync.Identity
	catchUp        *entries.CatchUp // nil if the services do not wait for entry handlers
	catalog        *catalog.Catalog
	externals      *catalog.Externals
	sites          *sites.Directory
	gateway        *gateway.Gateway
	services       *registry.Registry // of this agent
	roleGuard      *role.Guard
	updates        *update.Updater
	balancers      *balancer.Balancers
	deploys        deploys
	backend        *backend.Backend
	frontend       *frontend.Frontend
	checkRuns      func() uint64
	runningScripts atomic.Int32      // number of entry handlers that are running
	dns            *dnsbridge.Bridge // nil if off
	syslog         *syslog.Feed      // nil if off

	dataDir      string       // this agent's directory; "" if off
	dataDirErr   error        // why the directory is off although data_dir is set
	noDefaultDir error        // why the default directory cannot be created, if data_dir is not set
	folder       *nodedir.Dir // nil if off
	joined       int          // members contacted by start_join

	host host.Host

	life     *life.Group
	watchdog selfcheck.Watchdog

	quitOnce sync.Once
	done     chan struct{}
	err      error       // why done is closed
	removed  atomic.Bool // a client has taken this host out of its cluster

	reload         sync.Mutex    // serialises Reload
	settings       config.Config // cfg with the reloaded settings
	awaitsHandlers bool          // awaitsEntryHandlers has been true in this run
}

// New validates the settings and reads the invitation, keyring and tags files. Nothing runs yet. It
// completes the settings (config.Config.Complete) and logs warnings about them.
func New(cfg config.Config, opts Options) (*Agent, error) {
	cfg = cfg.Clone()
	warnings, err := cfg.Complete()
	if err != nil {
		return nil, err
	}
	cfg, inv, err := config.Accept(cfg)
	if err != nil {
		return nil, err
	}
	level, err := logs.ParseLevel(cfg.LogLevel)
	if err != nil {
		return nil, err
	}

	a := &Agent{
		cfg:        cfg,
		settings:   cfg,
		invitation: inv,
		opts:       opts,
		frontend:   new(frontend.Frontend),
		life:       life.New(context.Background()),
		done:       make(chan struct{}),
		receipts:   receipt.NewStore(0),
		logs: logs.New(logs.Options{
			Level:  level,
			Format: logs.Format(cfg.LogFormat),
			Output: opts.LogOutput,
			Hold:   opts.HoldLog,
		}),
	}

	a.log = a.logs.Logger("agent")
	for _, w := range warnings {
		a.log.Warn(w)
	}

	if a.cluster, err = cluster.New(a.life, cfg, inv, a.logs); err != nil {
		return nil, err
	}
	return a, nil
}

// ReleaseLog writes the log messages that Options.HoldLog has held back.
func (a *Agent) ReleaseLog() { a.logs.Release() }

// Logger returns a logger for a part of the program around the agent.
func (a *Agent) Logger(name string) hclog.Logger { return a.logs.Logger(name) }

// RPCAddr returns the address of the RPC listener, with the port that the kernel chose if it was 0.
// It is "" before Start.
func (a *Agent) RPCAddr() string { return a.frontend.RPCAddr() }

// RPCTLSAddr is RPCAddr for the listener with TLS. It is "" if there is none.
func (a *Agent) RPCTLSAddr() string { return a.frontend.RPCTLSAddr() }

// BindAddr returns the address at which gossip listens, with the port that the kernel chose if it
// was 0. It may be 0.0.0.0; GossipAddr is the advertised address.
func (a *Agent) BindAddr() string {
	return netip.AddrPortFrom(a.cluster.BindAddress(), uint16(a.cluster.Status().BindPort)).String()
}

// GossipAddr returns the advertised gossip address.
func (a *Agent) GossipAddr() string { return a.cluster.Status().Addr.String() }

// DNSAddr returns the first address that the DNS server listens on, or "" if there is none.
func (a *Agent) DNSAddr() string {
	if a.dns == nil {
		return ""
	}
	return a.dns.Addr()
}

// DNSAddrs returns the addresses that the DNS server listens on, and describes those that it waits
// for.
func (a *Agent) DNSAddrs() (listening, waiting []string) {
	if a.dns == nil {
		return nil, nil
	}
	return a.dns.Addrs(), a.dns.Waiting()
}

// JoinedAtStart returns how many members start_join reached.
func (a *Agent) JoinedAtStart() int { return a.joined }

// HTTPAddr returns the address of the HTTP server, or nil if there is none.
func (a *Agent) HTTPAddr() net.Addr { return a.frontend.HTTPAddr() }

// WebPage returns the address of the web page, or "" if there is none.
func (a *Agent) WebPage() string { return a.frontend.WebPage() }
