package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/coordinate"
	"github.com/gossip/gossip/agent/internal/core"
	"github.com/gossip/gossip/agent/internal/dnsbridge"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/gossip"
	"github.com/gossip/gossip/agent/internal/handler"
	"github.com/gossip/gossip/agent/internal/heal"
	"github.com/gossip/gossip/agent/internal/history"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/life"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/receipt"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/rpc"
	"github.com/gossip/gossip/agent/internal/snapshot"
	"github.com/gossip/gossip/agent/internal/syslog"
	"github.com/gossip/gossip/agent/internal/tags"
	"github.com/gossip/gossip/agent/internal/view"
)

// Config is an agent's settings.
type Config = config.Config

// Secret is text that does not show when a Config is printed.
type Secret = config.Secret

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.Default() }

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
}

// Agent is one agent. All methods are safe for concurrent use. Start and Stop may be called once.
type Agent struct {
	cfg     Config
	opts    Options
	addrs   config.Addresses
	logs    *logs.Log
	log     hclog.Logger
	keyring *gossip.Keyring // nil without encryption
	tags    *tags.Set

	view            *view.Store
	startedServices atomic.Pointer[registry.Registry] // for requests of peers, which may arrive earlier

	trustTracker *trustTracker
	core         *core.Core
	gossip       *gossip.Gossip
	pipeline     *event.Pipeline
	events       *event.Log
	handlers     *handler.Runner
	receipts     *receipt.Store   // results of recent user events
	history      *history.History // events of each member
	peers        *peer.Peer       // requests to and from other agents
	kv           *entries.Store
	catalog      *catalog.Catalog
	services     *registry.Registry // of this agent
	rpc          *rpc.Server
	rpcAddr      string
	checkRuns    func() uint64
	httpAddr     net.Addr // nil: no HTTP
	httpsAddr    net.Addr // nil: no HTTPS
	access       *access.Guard
	tls          *tls.Config       // nil: no TLS
	dns          *dnsbridge.Bridge // nil if off
	syslog       *syslog.Feed      // nil if off

	dataDir     string            // this agent's directory; "" if off
	snapshot    *snapshot.Writer  // nil if off
	coordinates *coordinate.Cache // nil if off
	joined      int               // members contacted by start_join

	host host.Host
	rejoinState
	healer      healer
	eventRepair eventRepair
	metricNames metricNames
	replacing   atomic.Bool // this agent announces its new address

	life *life.Group

	quitOnce sync.Once
	done     chan struct{}
	err      error // why done is closed

	reload   sync.Mutex // serialises Reload
	settings Config     // cfg with the reloaded settings
}

// New validates the settings and reads the keyring and tags files. Nothing runs yet. It completes
// the settings (config.Config.Complete) and logs warnings about them.
func New(cfg Config, opts Options) (*Agent, error) {
	cfg = cfg.Clone()
	warnings, err := cfg.Complete()
	if err != nil {
		return nil, err
	}
	level, err := logs.ParseLevel(cfg.LogLevel)
	if err != nil {
		return nil, err
	}
	a := &Agent{
		cfg:         cfg,
		settings:    cfg,
		opts:        opts,
		rejoinState: newRejoinState(),
		done:        make(chan struct{}),
		eventRepair: newEventRepair(),
		receipts:    receipt.NewStore(0),
		history:     history.New(cfg.NodeName, time.Now()),
		view:        view.NewStore(cfg.NodeName),
		logs:        logs.New(logs.Options{Level: level, Format: logs.Format(cfg.LogFormat), Output: opts.LogOutput, Hold: opts.HoldLog}),
	}
	a.log = a.logs.Logger("agent")
	if !cfg.DisableCoordinates {
		a.coordinates = coordinate.NewCache(cfg.NodeName, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())))
	}
	if cfg.HealInterval > 0 {
		a.healer.plan = heal.New(heal.Config{Interval: cfg.HealInterval})
	}
	a.synced.Store(len(cfg.StartJoin) == 0 && len(cfg.RetryJoin) == 0)
	a.trustTracker = newTrustTracker(cfg, a.synced.Load)
	a.view.SetAssessor(a.trustTracker)
	a.life = life.New(context.Background())
	for _, w := range warnings {
		a.log.Warn(w)
	}
	if a.keyring, err = openKeyring(cfg); err != nil {
		return nil, err
	}
	if cfg.AcceptsPlaintext() {
		a.log.Warn("hosts without the key can still join; when all members have this mode, continue with the next one (docs/encryption.md)",
			"encrypt_mode", cfg.EncryptMode)
	}
	if cfg.KeyringFile != "" {
		a.log.Info(fmt.Sprintf("Restored keyring with %d keys from %s", len(a.keyring.Keys()), cfg.KeyringFile))
		if a.keyring.Damaged() {
			a.log.Warn("the keyring file is damaged and keys may be missing; install them again with 'gossip keys -install'",
				"file", cfg.KeyringFile)
		}
	}
	if err := a.openTags(); err != nil {
		return nil, err
	}
	return a, nil
}

func openKeyring(cfg Config) (*gossip.Keyring, error) {
	if cfg.KeyringFile != "" {
		return gossip.LoadKeyring(cfg.KeyringFile)
	}
	key, err := cfg.SecretKey()
	if err != nil || key == nil {
		return nil, err
	}
	return gossip.NewKeyring(key)
}

// ReleaseLog writes the log messages that Options.HoldLog has held back.
func (a *Agent) ReleaseLog() { a.logs.Release() }

// Logger returns a logger for a part of the program around the agent.
func (a *Agent) Logger(name string) hclog.Logger { return a.logs.Logger(name) }

// RPCAddr returns the address of the RPC listener, with the port that the kernel chose if it was 0.
// It is "" before Start.
func (a *Agent) RPCAddr() string { return a.rpcAddr }

// BindAddr returns the address at which gossip listens, with the port that the kernel chose if it
// was 0. It may be 0.0.0.0; GossipAddr is the advertised address.
func (a *Agent) BindAddr() string {
	return netip.AddrPortFrom(a.addrs.Bind.Addr(), uint16(a.gossip.BindPort())).String()
}

// GossipAddr returns the advertised gossip address.
func (a *Agent) GossipAddr() string { return a.gossip.Addr().String() }

// DNSAddr returns the address of the DNS server, or "" if it is disabled.
func (a *Agent) DNSAddr() string {
	if a.dns == nil {
		return ""
	}
	return a.dns.Addr()
}

// JoinedAtStart returns how many members start_join reached.
func (a *Agent) JoinedAtStart() int { return a.joined }
