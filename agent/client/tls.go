package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/gossip/gossip/agent/x/textfile"
)

// TLSFiles are the paths of PEM files. Dial reads them for each connection, so they can be renewed.
type TLSFiles struct {
	CA        string // authorities of the agent's certificate; "": those of the system
	Cert, Key string // client certificate; "": none
}

// Load returns the TLS settings for a Config.Addr that begins with tls://. For any other address it
// returns nil, or an error if TLS files are set, because the user then expects encryption.
func (f TLSFiles) Load(addr string) (*tls.Config, error) {
	addr, secure := strings.CutPrefix(addr, "tls://")
	switch {
	case !secure && f == TLSFiles{}:
		return nil, nil //nolint:nilnil // no TLS is not a fault
	case !secure:
		return nil, fmt.Errorf("TLS files are set, but the address %s does not begin with tls://", addr)
	case (f.Cert == "") != (f.Key == ""):
		return nil, errors.New("a client certificate requires both its file and that of its key")
	}

	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host}

	if f.CA != "" {
		text, err := textfile.ReadFile(f.CA)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA certificates: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate in PEM format", f.CA)
		}
	}

	if f.Cert != "" {
		chain, errChain := textfile.ReadFile(f.Cert)
		key, errKey := textfile.ReadFile(f.Key)
		if err := cmp.Or(errChain, errKey); err != nil {
			// Do not print the paths: the user may have given the key itself in place of a path.
			return nil, fmt.Errorf("client certificate: %w", err)
		}
		pair, err := tls.X509KeyPair(chain, key)
		if err != nil {
			return nil, fmt.Errorf("client certificate %s with key %s: %w", f.Cert, f.Key, err)
		}

		// With cfg.Certificates, Go would not send a certificate of an authority that the agent does not
		// accept, and the agent would report it as missing.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return cfg, nil
}

// ConnectionState returns the details of TLS, or nil if the connection does not use it.
func (c *Client) ConnectionState() *tls.ConnectionState {
	if conn, secure := c.conn.(*tls.Conn); secure {
		return new(conn.ConnectionState())
	}
	return nil
}
