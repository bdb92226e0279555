package provider

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

// identity is a certificate for 127.0.0.1, for servers and clients, and its key, as PEM.
func identity(t *testing.T) (pair tls.Certificate, cert, key string) {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	pair = server.TLS.Certificates[0]
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return pair, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// behind starts a TLS proxy in front of an agent, and returns its address.
func behind(t *testing.T, agent *fakeAgent, cfg *tls.Config) string {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // ends the loop
	go func() {
		for {
			outside, err := l.Accept()
			if err != nil {
				return
			}
			inside, err := net.Dial("tcp", agent.Addr())
			if err != nil {
				_ = outside.Close() // the agent is gone
				continue
			}
			pipe := func(to, from net.Conn) {
				_, _ = io.Copy(to, from) // until either hangs up
				_, _ = to.Close(), from.Close()
			}
			go pipe(outside, inside)
			go pipe(inside, outside)
		}
	}()
	return "tls://" + l.Addr().String()
}

func TestProviderTLS(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	pair, cert, key := identity(t)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(cert))
	open := behind(t, agent, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13})
	closed := behind(t, agent, &tls.Config{
		Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13, ClientCAs: pool, ClientAuth: tls.RequireAnyClientCert,
	})
	dir := t.TempDir()
	file := func(argument, text string) string {
		path := filepath.Join(dir, fmt.Sprint(argument, len(text)))
		succeeds(t, os.WriteFile(path, []byte(text), 0o600))
		return fmt.Sprintf(`, %q: %q`, argument, path)
	}
	at := func(address string) string { return fmt.Sprintf(`"address": %q, %s`, address, noRetries) }
	trusted := fmt.Sprintf(`, "ca_pem": %q`, cert)
	badKey := fmt.Sprintf(`, "client_cert_pem": %q, "client_key_pem": "rubbish"`, cert)

	// The provider block is invalid.
	wantError(t, newServed(t).tryConfigure(at(agent.Addr())+trusted), "No address uses TLS")
	wantError(t, newServed(t).tryConfigure(at(open)+`, "ca_pem": "rubbish"`), "no PEM certificate found")
	wantError(t, newServed(t).tryConfigure(at(open)+file("ca_file", "")), "no PEM certificate found")
	wantError(t, newServed(t).tryConfigure(at(open)+`, "ca_file": "/nowhere/ca.pem"`), "The TLS file cannot be read")
	wantError(t, newServed(t).tryConfigure(at(closed)+trusted+badKey), "Invalid client certificate")

	// The handshake fails.
	for arguments, want := range map[string]string{
		at(open):                            "trusted certificates",
		at("tls://"+agent.Addr()) + trusted: "rpc_tls_addr",
		at(open) + trusted + `, "tls_server_name": "other.invalid"`: "trusted certificates",
		at(closed) + trusted: "client certificate",
	} {
		serveWith(t, arguments).readFails("gossip_members", "", want)
	}

	serveWith(t, at(open)+trusted).wantObserver("n1")
	serveWith(t, at(closed)+file("ca_file", cert)+file("client_cert_file", cert)+file("client_key_file", key)).wantObserver("n1")

	// Without verification, the provider connects, but warns.
	s := newServed(t)
	wantError(t, s.tryConfigure(at(open)+`, "insecure_skip_verify": true`), "is not verified")
	s.wantObserver("n1")
}
