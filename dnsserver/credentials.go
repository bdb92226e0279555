package dnsserver

import (
	"fmt"
	"sync/atomic"

	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/internal/cookie"
	"github.com/gossip/gossip/dnsserver/tsig"
)

// Credentials are the keys, certificates and secrets of a Server. They can be replaced at run time.
// The fields are described in Config.
type Credentials struct {
	TLSCert, TLSKey string
	CookieFile      string
	Keys            *tsig.Keyring
	Signer          *dnssec.Signer
}

// serverKeys are the keys for replies. They are replaced as a whole. Each message, and each zone
// transfer, uses the keys that were valid when it arrived.
type serverKeys struct {
	tsig   *tsig.Keyring
	dnssec *dnssec.Signer // nil: DNSSEC is off
}

// serverKeysRef holds the current keys. A nil reference holds none.
type serverKeysRef struct{ p atomic.Pointer[serverKeys] }

var noKeys serverKeys

func (r *serverKeysRef) load() *serverKeys {
	if r == nil {
		return &noKeys
	}
	return r.p.Load()
}

func newServerKeysRef(id serverKeys) *serverKeysRef {
	r := new(serverKeysRef)
	r.p.Store(&id)
	return r
}

// Prepare reads the files of new credentials and returns a function that puts them into use. If
// there is an error, nothing changes. Queries and transfers in progress are not disturbed. TLS and
// cookies cannot be turned on this way if the server was started without them.
func (s *Server) Prepare(m Credentials) (commit func(), err error) {
	secrets, err := s.readSecrets(m.CookieFile)
	if err != nil {
		return nil, err
	}

	takeCertificate := func() {}
	if s.cert != nil {
		if takeCertificate, err = s.cert.Prepare(m.TLSCert, m.TLSKey); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrTLS, err)
		}
	}

	return func() {
		takeCertificate()
		if secrets != nil {
			s.settings.cookies.Set(secrets)
		}
		s.randomSecrets.Store(m.CookieFile == "")
		s.settings.keys.p.Store(&serverKeys{tsig: m.Keys, dnssec: m.Signer})
	}, nil
}

// readSecrets returns the new secrets for cookies, or nil to keep the current ones.
func (s *Server) readSecrets(file string) ([]cookie.Secret, error) {
	switch {
	case s.settings.cookies == nil: // cookies are off
		return nil, nil
	case file == "" && s.randomSecrets.Load(): // the secrets are random already
		return nil, nil
	case file == "": // the file was removed from the settings
		return []cookie.Secret{cookie.RandomSecret()}, nil
	}

	text, err := s.cfg.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("secrets of dns cookies: %w", err)
	}
	secrets, err := cookie.ParseSecrets(string(text))
	if err != nil {
		return nil, fmt.Errorf("secrets of dns cookies: %s: %w", file, err)
	}
	return secrets, nil
}
