// Package mdns finds members of a cluster on the local network by multicast DNS, like Serf (Serf
// reference 3.9). The agent is a service of the type _serf_CLUSTER._tcp, and asks for other
// instances every minute. The owner joins the addresses that are found.
//
// hashicorp/mdns sends the answers, so they equal Serf's. This package sends the questions itself,
// because that library fails if IPv4 or IPv6 is missing or the multicast group has no route, and
// accepts any packet as an answer.
package mdns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/mdns"
)

const (
	// pollInterval is the time between two questions.
	pollInterval = time.Minute
	// queryWindow is how long answers to a question are accepted.
	queryWindow = time.Second
	// gatherQuiet is the time without further answers before the found addresses are joined.
	gatherQuiet = 100 * time.Millisecond
	// minRetry is the first pause after a question that could not be sent. It doubles up to
	// pollInterval. After boot, the network is often available within seconds.
	minRetry = time.Second
	// maxTried is the maximum number of addresses to try until a restart.
	maxTried = 16384
	// maxWaiting is the maximum number of answers that wait during a join.
	maxWaiting = 256
)

// Config sets up a Discovery.
type Config struct {
	Cluster string         // name of the cluster (-discover)
	Node    string         // name of this node
	Addr    netip.AddrPort // advertised gossip address
	// Interface to use. nil leaves the choice to the system.
	Interface *net.Interface
	// DisableIPv4 and DisableIPv6 disable questions over one protocol. Answers use both.
	DisableIPv4, DisableIPv6 bool
	// Join is called with new addresses, HOST:PORT, each once and never this agent's own. It runs
	// in the goroutine of Run, so the next question waits for it.
	Join func(ctx context.Context, addrs []string)
	Log  hclog.Logger
}

// Discovery advertises this agent and finds others.
type Discovery struct {
	cfg    Config
	server *mdns.Server
	// query sends a question and passes on the addresses in the answers until it returns. It
	// returns an error only if no question could be sent.
	query func(ctx context.Context, found chan<- netip.AddrPort) error
	tried map[netip.AddrPort]bool
}

// Start begins to advertise this agent. Run finds others. Stop ends the advertising.
func Start(cfg Config) (*Discovery, error) {
	if cfg.DisableIPv4 && cfg.DisableIPv6 {
		return nil, errors.New("both IPv4 and IPv6 are disabled")
	}
	q, err := newQuestion(cfg)
	if err != nil {
		return nil, err
	}

	const hostName = "" // the library uses the name of this host
	port := int(cfg.Addr.Port())
	ips := []net.IP{cfg.Addr.Addr().Unmap().AsSlice()}
	txt := []string{fmt.Sprintf("Serf '%s' cluster", cfg.Cluster)}
	serviceName := escape(serviceType(cfg.Cluster))
	service, err := mdns.NewMDNSService(instance(cfg.Node), serviceName, domain, hostName, port, ips, txt)
	if err != nil {
		return nil, fmt.Errorf("mDNS service %s: %w", serviceType(cfg.Cluster), err)
	}

	server, err := mdns.NewServer(&mdns.Config{
		Zone:  service,
		Iface: cfg.Interface,
		// The library logs every question on the network that it does not understand.
		Logger: cfg.Log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	})
	if err != nil {
		return nil, fmt.Errorf("mDNS on this network: %w (does the interface do multicast? name one with -mdns-iface)", err)
	}
	return &Discovery{cfg: cfg, server: server, query: q.ask, tried: map[netip.AddrPort]bool{}}, nil
}

// Stop ends the advertising.
func (d *Discovery) Stop() error { return d.server.Shutdown() }

// Run asks for other agents, at once and then every minute, until ctx ends. If a question cannot be
// sent, it tries again sooner, with a growing pause.
func (d *Discovery) Run(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	retryPause := minRetry
	for {
		var retryTimer <-chan time.Time // fires only after a failure
		if err := d.round(ctx); err == nil {
			retryPause = minRetry
		} else if ctx.Err() == nil {
			if retryPause == minRetry { // log only the first failure in a row
				d.cfg.Log.Error("failed to poll for new hosts", "err", err)
			}
			retryTimer = time.After(retryPause)
			retryPause = min(2*retryPause, pollInterval)
		}

		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-retryTimer:
		}
	}
}

// round sends one question, and joins the new addresses in batches: whenever no new one has arrived
// for gatherQuiet, and when the time for answers is over. It returns the error of the question.
func (d *Discovery) round(ctx context.Context) error {
	found := make(chan netip.AddrPort, maxWaiting)
	queryErr := make(chan error, 1)
	go func() {
		queryErr <- d.query(ctx, found)
		close(found)
	}()

	var batch []string
	joinBatch := func() {
		if len(batch) > 0 && ctx.Err() == nil {
			d.cfg.Join(ctx, batch)
		}
		batch = nil
	}

	var quiet <-chan time.Time // nil while the batch is empty
	for {
		select {
		case addr, open := <-found:
			if !open {
				joinBatch()
				return <-queryErr
			}
			if d.isNew(addr) {
				batch = append(batch, addr.String())
				quiet = time.After(gatherQuiet)
			}
		case <-quiet:
			quiet = nil
			joinBatch()
		}
	}
}

// isNew reports whether to try addr, and remembers it.
func (d *Discovery) isNew(addr netip.AddrPort) bool {
	if addr == d.cfg.Addr || d.tried[addr] || len(d.tried) >= maxTried {
		return false
	}
	d.tried[addr] = true
	if len(d.tried) == maxTried {
		d.cfg.Log.Warn("too many addresses were found: no more are tried until a restart", "limit", maxTried)
	}
	return true
}
