package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// checkChain verifies the certificate of -cert, to detect missing intermediate certificates. The
// verification also fails for a private authority, so a failure is an error only if a host name has
// a trusted certificate at present. Otherwise a certificate without any issuers gets a note. Nil
// roots means those of the system.
func (r *run) checkChain(ctx context.Context, roots *x509.CertPool) error {
	if r.chain == nil {
		return nil
	}

	issuers := x509.NewCertPool()
	for _, cert := range r.chain[1:] {
		issuers.AddCert(cert)
	}
	_, verifyErr := r.chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: issuers})
	if verifyErr == nil {
		return nil
	}

	for _, host := range r.Hosts {
		if r.servesTrusted(ctx, host, roots) {
			return fmt.Errorf("%s has a trusted certificate now, but clients would reject that in %s (%w); "+
				"append the certificates of its issuers. "+
				"If its authority is private, add that to the trusted ones of this host", host, r.cert.chain, verifyErr)
		}
	}
	if len(r.chain) == 1 {
		r.note("Clients may reject the certificate in %s (%v). If it has intermediate certificates, append them.", r.cert.chain, verifyErr)
	}
	return nil
}

// servesTrusted reports whether the running load balancer has a trusted certificate for the name.
func (r *run) servesTrusted(ctx context.Context, host string, roots *x509.CertPool) bool {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	dialer := &tls.Dialer{Config: &tls.Config{ServerName: host, RootCAs: roots}}
	conn, err := dialer.DialContext(ctx, "tcp", local(r.tls[0]).String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
