package setup

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"
)

func TestCheckChain(t *testing.T) {
	t.Parallel()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(name string, issuer *x509.Certificate) *x509.Certificate {
		form := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, form, cmp.Or(issuer, form), key.Public(), key)
		cert, invalid := x509.ParseCertificate(der)
		if invalid != nil {
			t.Fatal(err, invalid)
		}
		return cert
	}
	server := httptest.NewTLSServer(nil) // has a certificate for example.com
	defer server.Close()
	root, roots := issue("root", nil), x509.NewCertPool()
	roots.AddCert(root)
	roots.AddCert(server.Certificate())
	issuer := issue("issuer", root)
	chain := []*x509.Certificate{issue("leaf", issuer), issuer}
	for _, c := range []struct {
		host          string
		length, notes int
		refused       bool
	}{{"example.com", 2, 0, false}, {"example.com", 1, 0, true}, {"new.test", 2, 0, false}, {"new.test", 1, 1, false}} {
		r := run{chain: chain[:c.length], plan: &plan{tls: []netip.AddrPort{netip.MustParseAddrPort(server.Listener.Addr().String())}}}
		r.Hosts = []string{c.host}
		if err := r.checkChain(t.Context(), roots); (err != nil) != c.refused || len(r.notes) != c.notes {
			t.Errorf("%+v: got %v, %q", c, err, r.notes)
		}
	}
}
