package session

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
)

// tlsScheme is the prefix of addresses that use TLS.
const tlsScheme = "tls://"

// UsesTLS reports whether an address from [ParseAddress] uses TLS.
func UsesTLS(addr string) bool { return strings.HasPrefix(addr, tlsScheme) }

// endpoint returns the address and the dialer for the client. The dialer is nil without TLS.
func (c Config) endpoint(addr string) (string, func(context.Context, string, string) (net.Conn, error)) {
	host, ok := strings.CutPrefix(addr, tlsScheme)
	if !ok {
		return addr, nil
	}

	return host, func(ctx context.Context, network, host string) (net.Conn, error) {
		plain, err := new(net.Dialer).DialContext(ctx, network, host)
		if err != nil {
			return nil, err
		}

		cfg := c.TLS.Clone()
		if cfg.ServerName == "" {
			cfg.ServerName, _, _ = net.SplitHostPort(host) // ParseAddress has checked it
		}
		secure := tls.Client(plain, cfg)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, handshakeError{err}
		}
		return secure, nil
	}
}

// handshakeError marks an error of the TLS handshake.
type handshakeError struct{ error }

func (e handshakeError) Error() string { return "TLS: " + e.error.Error() }
func (e handshakeError) Unwrap() error { return e.error }

// isTLS reports whether an error is a TLS error, and whether a retry cannot fix it.
func isTLS(err error) (yes, final bool) {
	var (
		handshake   handshakeError
		certificate *tls.CertificateVerificationError
		record      tls.RecordHeaderError
		alert       *net.OpError
	)
	serverAlert := errors.As(err, &alert) && alert.Op == "remote error" // as crypto/tls reports it
	final = errors.As(err, &certificate) || errors.As(err, &record) || serverAlert
	return final || errors.As(err, &handshake), final
}
