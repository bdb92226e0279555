package gateway

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/sites/record"
)

// Pauses between two tests of a new connection. An open connection outlives the certificates and the
// firewall rules that it began with.
const (
	testPause       = time.Minute
	failedTestPause = 5 * time.Second
)

// reconnectTest is the result of testing a new connection to a connected source. It lets the
// gateway warn while the present connection still works.
type reconnectTest struct {
	problem     string              // why it would fail, or ""
	credentials []access.Credential // the certificates and the token, for their expiry dates
}

var (
	errOtherScope = errors.New("the token in token_file allows other services than the one in use; " +
		"reload the gateway to apply it")
	errOtherCluster = errors.New("the address now leads to another cluster")
)

// startTests tests new connections to a source until ctx ends. c is its present connection.
func (l *link) startTests(ctx context.Context, c *client.Client, s *source, site config.Site) {
	credentials := certificates(c, s.addr, site)
	l.update(func() { s.reconnect = reconnectTest{credentials: withToken(credentials, s.tokenExpires)} })
	l.life.Go(func() { l.keepTesting(ctx, s, site) })
}

// keepTesting tests a new connection after each pause, and on request, until ctx ends.
func (l *link) keepTesting(ctx context.Context, s *source, site config.Site) {
	failed := false // the previous test
	pause := testPause
	for {
		select {
		case <-time.After(pause):
		case <-s.retest:
		case <-ctx.Done():
			return
		}

		credentials, err := l.test(ctx, s, site)
		l.update(func() {
			if ctx.Err() == nil {
				l.noteTest(s, credentials, err, failed)
			}
		})

		failed = err != nil
		pause = testPause
		if failed {
			pause = failedTestPause
		}
	}
}

// noteTest records the result of a test. The caller holds mu.
func (l *link) noteTest(s *source, credentials []access.Credential, err error, failedBefore bool) {
	if err == nil {
		s.reconnect = reconnectTest{credentials: credentials}
		return
	}

	problem, pause := explain(err)
	mayBeTransient := pause == retryPause
	if mayBeTransient && !failedBefore { // lost packets can fail one attempt
		return
	}
	if problem != s.reconnect.problem {
		l.cfg.Log.Warn("the next connection to a site would fail", "site", l.name, "addr", s.addr, "err", err)
	}
	s.reconnect.problem = problem
}

// test opens and closes a second connection, with the token and the certificates that the files
// have at this time. It must lead to the same cluster and services as the present one. test returns
// the credentials that it has used.
func (l *link) test(ctx context.Context, s *source, site config.Site) ([]access.Credential, error) {
	token, err := readToken(site)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	c, err := l.dial(ctx, s.addr, token, site, l.dialHost)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()

	identity, err := c.SiteIdentity(ctx)
	if err == nil {
		err = l.checkName(identity)
	}
	if err != nil {
		return nil, err
	}
	credentials := withToken(certificates(c, s.addr, site), identity.TokenExpires)

	l.mu.Lock()
	defer l.mu.Unlock()
	reached := cluster{identity.Sample, identity.Store}
	switch {
	case record.Scope(identity.Services) != s.scope:
		return nil, errOtherScope
	case !reached.continues(s.cluster):
		return nil, errOtherCluster
	}
	return credentials, nil
}

// certificates returns the certificates of both sides of a connection. Of several chains of the
// server, the one that is valid for longest counts.
func certificates(c *client.Client, addr string, site config.Site) (list []access.Credential) {
	if state := c.ConnectionState(); state != nil && len(state.VerifiedChains) > 0 {
		name := "the certificate of " + addr
		longest := slices.MaxFunc(state.VerifiedChains, func(a, b []*x509.Certificate) int {
			return access.ByExpiry(access.OfChain(name, a), access.OfChain(name, b))
		})
		list = append(list, access.OfChain(name, longest))
	}
	if site.ClientCertFile != "" {
		// If the files cannot be read, the next test reports that.
		if own, err := access.OfPair("the client certificate", site.ClientCertFile, site.ClientKeyFile); err == nil {
			list = append(list, own)
		}
	}
	return list
}

func withToken(list []access.Credential, expires int64) []access.Credential {
	if expires == 0 {
		return list
	}
	return append(list, access.Credential{Name: "the token", Expires: time.Unix(expires, 0)})
}

// faults returns the problems that need an operator even while the link works: refused connections,
// failed tests, and credentials that expire soon. expires is the Unix time at which the first
// credential expires, or 0.
func (l *link) faults() (faults []string, expires int64) {
	add := func(text string) {
		text = text[:min(len(text), maxProblem)]
		if !slices.Contains(faults, text) {
			faults = append(faults, text)
		}
	}

	now := l.cfg.Now()
	for _, s := range l.sources {
		if s.replica == nil { // not connected
			if s.refused {
				add(s.addr + ": " + s.problem)
			}
			continue
		}

		if s.reconnect.problem != "" {
			add(s.addr + ": the next connection would fail: " + s.reconnect.problem)
		}
		for _, c := range s.reconnect.credentials {
			if end := c.Expires.Unix(); expires == 0 || end < expires {
				expires = end
			}
			if c.Due(now) {
				add(c.Describe(now))
			}
		}
	}
	return faults, expires
}
