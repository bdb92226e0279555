package httpserver

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver/certfile"
)

// LoadTLS reads a certificate with its key. If clientCA is not empty, clients need a certificate
// that an authority in this file has signed. All are PEM files that are read again when they
// change. report receives their later errors.
func LoadTLS(cert, key, clientCA string, report func(error)) (*tls.Config, error) {
	pair, err := certfile.Load(textfile.ReadFile, cert, key, report)
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: pair.Certificate}
	if clientCA == "" {
		return cfg, nil
	}

	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	cfg.SessionTicketsDisabled = true // each connection is verified with the current authorities
	a := &authorities{path: clientCA, report: report, cfg: cfg}
	return &tls.Config{MinVersion: cfg.MinVersion, GetConfigForClient: a.config}, a.load()
}

// authorities follows the file with the authorities of clients.
type authorities struct {
	path   string
	report func(error)

	mu      sync.Mutex
	cfg     *tls.Config // immutable
	read    time.Time
	failure string // the last reported error
}

// config returns the settings for a handshake. It reads the file again at most once a second. If that
// fails, the previous authorities stay in use, and a repeated error is reported only once.
func (a *authorities) config(*tls.ClientHelloInfo) (*tls.Config, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.read) >= time.Second {
		if err := a.load(); err == nil {
			a.failure = ""
		} else if err.Error() != a.failure {
			a.failure = err.Error()
			a.report(err)
		}
	}
	return a.cfg, nil
}

func (a *authorities) load() error {
	a.read = time.Now()
	text, err := textfile.ReadFile(a.path)
	if err != nil {
		return fmt.Errorf("cannot read the authorities of clients: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return fmt.Errorf("%s has no certificate in PEM format", a.path)
	}
	a.cfg = a.cfg.Clone()
	a.cfg.ClientCAs = pool
	return nil
}
