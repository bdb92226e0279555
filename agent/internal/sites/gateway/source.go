package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	// pingInterval is the time between two requests on a connection. Their answers queue behind the
	// records of the watch, so they also show that the copy is not late.
	pingInterval = 500 * time.Millisecond
	// deadTime is the silence after which a connection is replaced. TCP would retry ever more slowly.
	deadTime = 5 * time.Second
	// connectTime includes one repeated SYN. Short attempts find a link within a second of its return.
	connectTime = 1500 * time.Millisecond
	// greetingTime is for resolving the name, connecting, TLS and the token.
	greetingTime = 15 * time.Second

	// Pauses before the next attempt.
	retryPause   = 200 * time.Millisecond
	refusalPause = 2 * time.Second
	sizePause    = 30 * time.Second // each attempt transfers max_size
)

// maxStoreID limits what a source can put into the entry of the link.
const maxStoreID = 64

var errSilent = errors.New("no answer")

// source is one agent of the other site. link.mu guards all fields but addr, end and retest.
type source struct {
	addr   string
	end    context.CancelFunc
	retest chan struct{} // capacity 1; starts a test of the next connection

	cluster
	refusal string // why it may not replace the copy
	location

	replica    *replica // nil without a connection
	confidence api.Confidence
	scope      string        // a hash of the services that the token allows
	exports    []string      // these services; nil if they are all, or too many
	token      string        // of the connection
	confirmed  time.Time     // the replica has all changes of that agent before this time
	roundTrip  time.Duration // the shortest since the last renewal
	problem    string        // why there is no connection

	tokenExpires int64 // Unix time; 0: never
	reconnect    reconnectTest
	refused      bool // the last connection has failed for a reason that needs an operator
}

// follow keeps a source connected until ctx ends.
func (l *link) follow(ctx context.Context, s *source, site config.Site) {
	for {
		err := l.connect(ctx, s, site)
		if ctx.Err() != nil {
			return
		}

		problem, pause := explain(err)
		l.update(func() {
			if problem != s.problem {
				l.cfg.Log.Warn("no connection to a site", "site", l.name, "addr", s.addr, "err", err)
			}
			s.replica = nil
			s.problem = problem
			s.refused = pause != retryPause // the errors with another pause need an operator
		})
		if life.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// connect connects to a source, and receives its catalog and all changes. It returns only when the
// connection has ended, with the reason.
func (l *link) connect(ctx context.Context, s *source, site config.Site) error {
	token, err := readToken(site)
	if err != nil {
		return err
	}
	l.update(func() { s.token = token })
	c, err := l.dial(ctx, s.addr, token, site, l.locatingDialer(s))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	// End the connection if neither a record nor the answer to a ping arrives for deadTime.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	watchdog := time.AfterFunc(deadTime, func() { fail(errSilent) })
	defer watchdog.Stop()

	// The first ping identifies the source. The watch then runs in the background.
	err = l.ping(ctx, c, s)
	if err == nil {
		l.startTests(ctx, c, s, site)
		r := newReplica(site.Name, site.MaxSize<<20)
		err = c.WatchExports(ctx, func(rec api.WatchRecord, err error) {
			watchdog.Reset(deadTime)
			if err == nil && ctx.Err() == nil {
				err = l.receive(s, r, rec)
			}
			if err != nil {
				fail(err)
			}
		})
	}
	if err == nil {
		err = l.keepPinging(ctx, c, s, watchdog)
	}

	// If the watchdog or the watch has ended the connection, that is the better reason.
	return cmp.Or(context.Cause(ctx), err)
}

// keepPinging pings a source until that fails. Each answer restarts the watchdog.
func (l *link) keepPinging(ctx context.Context, c *client.Client, s *source, watchdog *time.Timer) error {
	pings := time.NewTicker(pingInterval)
	defer pings.Stop()
	for {
		watchdog.Reset(deadTime)
		select {
		case <-pings.C:
		case <-ctx.Done(): // the next ping fails
		}
		if err := l.ping(ctx, c, s); err != nil {
			return err
		}
	}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dial reads the files for each connection, so that they can be renewed.
func (l *link) dial(ctx context.Context, addr, token string, site config.Site, dialer dialFunc) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	return client.Dial(ctx, client.Config{
		Addr:    addr,
		AuthKey: token,
		TLS:     tlsFiles(site),
		Dialer:  dialer,
		Timeout: time.Hour, // a ping can wait for the first copy; the watchdog ends silent connections
	})
}

// dialHost tries each address of a host for connectTime. A slow resolver does not count in that time.
func (l *link) dialHost(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	host, port, _ := net.SplitHostPort(addr) // the settings are valid
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	dial := l.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	for i := 0; i < len(ips) && conn == nil; i++ {
		attempt, cancel := context.WithTimeout(ctx, connectTime)
		conn, err = dial(attempt, network, net.JoinHostPort(ips[i], port))
		cancel()
	}
	return conn, err
}

// ping asks a source for its identity, and tells it which services have failed over to its site.
// The answer comes on the same connection as the changes of the catalog, and after them. So it proves
// that this gateway has all changes up to the time at which the ping was sent.
func (l *link) ping(ctx context.Context, c *client.Client, s *source) error {
	state := l.cfg.Directory.Load()
	req := api.SiteIdentityRequest{Datacenter: state.Datacenter, Failovers: api.ListOf(state.RoutedTo(l.name)...)}
	if len(req.Failovers.All()) > api.MaxReportedFailovers {
		req.Failovers = api.ListOf(api.AnyService)
	}

	sent := time.Now()
	identity, err := c.SiteReport(ctx, req)
	if err != nil {
		return err
	}
	if err := l.checkName(identity); err != nil {
		return err
	}

	self := l.gossipAddr()
	took := max(time.Since(sent), time.Microsecond)
	l.update(func() {
		s.tokenExpires = identity.TokenExpires
		s.confirmed = sent
		if s.roundTrip == 0 || took < s.roundTrip {
			s.roundTrip = took
		}
		s.locate(identity.Addr, self)

		// These go into the entry of the link, so their sizes are limited.
		s.sample = identity.Sample[:min(len(identity.Sample), record.SampleSize)]
		s.store = identity.Store[:min(len(identity.Store), maxStoreID)]
		s.scope = record.Scope(identity.Services)
		s.exports = identity.Services
		if len(s.exports) > record.MaxExports || slices.Contains(s.exports, access.All) {
			s.exports = nil
		}
	})
	return nil
}

func (l *link) checkName(identity api.SiteIdentity) error {
	if identity.Datacenter != l.name {
		return fmt.Errorf("the agent has the datacenter %.64q, not %q; correct the address, or the name of one of the sites",
			identity.Datacenter, l.name)
	}
	return nil
}

// receive stages a record of the watch in r. With the last record of a revision, it applies them
// all, and queues the changed nodes for the writer. From then on, the source counts as connected.
func (l *link) receive(s *source, r *replica, rec api.WatchRecord) error {
	if err := r.stage(rec); err != nil || rec.More {
		return err
	}

	var err error
	l.update(func() {
		var changed []string
		var growth int
		changed, growth, err = r.commit()
		if err != nil {
			s.replica = nil
			return
		}

		if s.replica == nil {
			l.cfg.Log.Info("connected to a site", "site", l.name, "addr", s.addr, "nodes", len(r.nodes))
		}
		s.replica = r
		s.problem = ""
		s.confidence = api.Confidence{}
		if rec.Confidence != nil {
			s.confidence = *rec.Confidence
		}
		l.writer.enqueue(changed, growth)
	})
	return err
}

// explain returns the cause of an error with its remedy, and the pause before the next attempt. The
// text has no ports or times that change, because each new one is sent to all members.
func explain(err error) (problem string, pause time.Duration) {
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	rejected, _ := errors.AsType[*tls.CertificateVerificationError](err)
	op, _ := errors.AsType[*net.OpError](err)
	lookup, _ := errors.AsType[*net.DNSError](err)
	closedBeforeGreeting := errors.Is(err, io.EOF) && !errors.Is(err, client.ErrClosed)

	switch {
	// These errors need an operator, so the next attempt can wait.
	case errors.Is(err, errTooLarge):
		return err.Error(), sizePause
	case errors.Is(err, client.ErrAuth):
		return "the token is missing or was refused; check token_file, and '" +
			suggest.Command("gossip token ls") + "' in that site", refusalPause
	case errors.Is(err, client.ErrUnsupported):
		return "the agent runs Serf, which cannot export services", refusalPause
	case invalid.Reason == x509.Expired && invalid.Cert != nil:
		return fmt.Sprintf("its certificate has expired, or a clock is wrong: it is valid from %s to %s",
			invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339)), refusalPause
	case rejected != nil:
		return "its certificate is not accepted; check ca_file and the address: " + rejected.Err.Error(), refusalPause
	case op != nil && op.Op == "remote error": // a TLS alert from the other side
		return "it has refused the client certificate: " + op.Err.Error(), refusalPause
	case errors.As(err, new(tls.RecordHeaderError)), closedBeforeGreeting:
		return "it does not answer with TLS; use its rpc_tls_addr", refusalPause
	case lookup != nil:
		return "cannot resolve the host name " + lookup.Name, refusalPause

	// These errors can end by themselves at any moment.
	case errors.Is(err, api.ErrTokenUnchecked):
		return "it is not ready, and cannot check the token", retryPause
	case errors.Is(err, errno.ConnRefused):
		return "connection refused", retryPause
	case errors.Is(err, errSilent), errors.Is(err, context.DeadlineExceeded), op != nil && op.Op == "dial":
		return errSilent.Error(), retryPause
	case errors.Is(err, client.ErrClosed), op != nil:
		return "the connection was closed", retryPause
	}
	return err.Error(), refusalPause
}
