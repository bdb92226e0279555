package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// checkChain finds a certificate of -cert that lacks its issuers. Its authority may also be a private
// one, so it is refused only in the place of a trusted one. Nil roots means those of the system.
func (r *run) checkChain(ctx context.Context, roots *x509.CertPool) error {
	if r.chain == nil {
		return nil
	}
	issuers := x509.NewCertPool()
	for _, cert := range r.chain[1:] {
		issuers.AddCert(cert)
	}
	_, distrust := r.chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: issuers})
	if distrust == nil {
		return nil
	}
	for _, host := range r.Hosts {
		if r.servesTrusted(ctx, host, roots) {
			return fmt.Errorf("%s has a trusted certificate now, but clients would reject that in %s (%w); append the certificates of its issuers. "+
				"If its authority is private, add that to the trusted ones of this host", host, r.cert.chain, distrust)
		}
	}
	if len(r.chain) == 1 {
		r.note("Clients may reject the certificate in %s (%v). If it has intermediate certificates, append them.", r.cert.chain, distrust)
	}
	return nil
}

func (r *run) servesTrusted(ctx context.Context, host string, roots *x509.CertPool) bool {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{ServerName: host, RootCAs: roots}}).DialContext(ctx, "tcp", local(r.tls[0]).String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
