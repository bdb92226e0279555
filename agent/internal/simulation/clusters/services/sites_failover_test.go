package services

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

func awaitCheck(t *testing.T, a *node.Agent, parts ...string) {
	t.Helper()
	c := nodetest.Dial(t, a)
	awaitText(t, func() string { return fmt.Sprint(c.FailoverCheck(t.Context())) }, parts...)
}

// awaitFaults waits for the faults that the doctor finds on an agent itself.
func awaitFaults(t *testing.T, a *node.Agent, parts ...string) {
	t.Helper()
	awaitText(t, func() string {
		report, err := a.Session().Doctor(t.Context(), api.DoctorRequest{})
		faults := []string{}
		for _, f := range report.Local {
			if f.Level == api.LevelFault {
				faults = append(faults, f.Text)
			}
		}
		return fmt.Sprint("faults: ", faults, err)
	}, parts...)
}

func reloadSites(t *testing.T, gateway *node.Agent, sites ...agent.Site) {
	t.Helper()
	cfg := agenttest.Config("any")
	cfg.Datacenter, cfg.Sites = "eu", sites
	if _, err := gateway.Reload(cfg); err != nil {
		t.Fatal(err)
	}
}

func replaceFile(t *testing.T, path string, content []byte) (old []byte) {
	t.Helper()
	old, _ = os.ReadFile(path) // it may be new
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return old
}

// TestRuleThatCannotWork: an agent that is no gateway reports each cause.
func TestRuleThatCannotWork(t *testing.T) {
	t.Parallel()
	us, site := exporting(t)
	offer(t, us, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	offer(t, us, `{"name": "private", "address": "10.1.0.2", "port": 80}`)
	gateway := startSite(t, "eu-1", "eu", nil, site)
	eu := startSite(t, "eu-2", "eu", joining(gateway))
	setRule(t, eu, api.FailoverRule{Service: "web", Sites: []string{"eu", "us"}})
	awaitCheck(t, eu, "{true [{web ok [] [{web us 1 0}]}]}")
	awaitFaults(t, eu, "faults: []")

	setRule(t, eu, api.FailoverRule{Service: "private", Sites: []string{"us"}})
	awaitFaults(t, eu, "the failover rule for private cannot work: us does not export private")
	awaitDNS(t, eu, "private.query.gossip", "SERVFAIL")
	awaitHTTP(t, eu, "query/private/execute", "500 only sites")
	awaitHTTP(t, eu, "gossip/failover/check", `200 {"healthy":false`)
	awaitHTTP(t, eu, "/metrics", `gossip_failover_rule_works{rule="private"} 0`, `gossip_failover_standby_instances{rule="web",service="web"} 1`)

	// An address that the link does not export, a loop of such addresses, and one that it exports.
	for _, address := range []string{"private.service.gossip", "other.node.gossip", "db.service.gossip"} {
		offer(t, us, `{"name": "db", "port": 80, "address": "`+address+`"}`)
		setRule(t, eu, api.FailoverRule{Service: "db"})
		awaitCheck(t, eu, "{db fault", "exports no address for "+strings.Replace(address, ".gossip", ".us.gossip", 1))
	}
	for _, address := range []string{"web.service.gossip", "us-1.node.gossip"} {
		offer(t, us, `{"name": "db", "port": 80, "address": "`+address+`"}`)
		awaitHTTP(t, eu, "query/db/execute", strings.Replace(address, ".gossip", ".us.gossip", 1))
		awaitCheck(t, eu, "{db ok [] [{db us 1 0}]}")
	}

	// A rule names an unknown site, with and without other sites.
	setRule(t, eu, api.FailoverRule{Service: "private", Sites: []string{"usa"}})
	awaitDNS(t, eu, "private.query.gossip", "SERVFAIL")
	reloadSites(t, gateway)
	awaitFaults(t, eu, "the failover rule for web cannot work: no gateway follows us")
	awaitDNS(t, eu, "web.query.gossip", "SERVFAIL")
	awaitHTTP(t, eu, "query/web/execute", "500 only sites")
	offer(t, eu, `{"name": "web", "address": "10.2.0.1", "port": 80}`)
	awaitDNS(t, eu, "web.query.gossip", "NOERROR 10.2.0.1")
}

// TestLinkThatWouldFail: a reload tests a new connection, and keeps the one that works.
func TestLinkThatWouldFail(t *testing.T) {
	t.Parallel()
	us, site := exporting(t)
	offer(t, us, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	ca, err := os.ReadFile(site.CAFile)
	other, _, _ := certificate.Files(t)
	if err != nil {
		t.Fatal(err)
	}
	site.CAFile = other
	otherCA := replaceFile(t, site.CAFile, ca)
	gateway := startSite(t, "eu-1", "eu", nil, site)
	eu := startSite(t, "eu-2", "eu", joining(gateway))
	awaitSites(t, eu, "State:up")

	replaceFile(t, site.CAFile, otherCA)
	reloadSites(t, gateway, site)
	awaitFaults(t, eu, "us is up, but gateway eu-1: ", "the next connection would fail: its certificate is not accepted")
	awaitHTTP(t, eu, "/metrics", `gossip_site_gateway_faults{site="us",gateway="eu-1"} 1`, `gossip_site_up{site="us"} 1`)
	replaceFile(t, site.CAFile, ca)
	reloadSites(t, gateway, site)
	awaitFaults(t, eu, "faults: []")
}

// TestRefusedLink: a link that needs an operator is a fault, also if it has never worked.
func TestRefusedLink(t *testing.T) {
	t.Parallel()
	_, site := exporting(t)
	site.CAFile, _, _ = certificate.Files(t)
	eu := startSite(t, "eu-1", "eu", nil, site)
	awaitHTTP(t, eu, "/metrics", `gossip_site_gateway_faults{site="us",gateway="eu-1"} 1`)
	awaitFaults(t, eu, "its certificate is not accepted")
}

// TestCredentialsThatExpire: both sites report them.
func TestCredentialsThatExpire(t *testing.T) {
	t.Parallel()
	cert, key, settings := certificate.Files(t)
	pair, end := settings.Certificates[0], time.Now().Add(time.Hour)
	pair.Leaf.NotAfter = end
	der, err := x509.CreateCertificate(rand.Reader, pair.Leaf, pair.Leaf, pair.PrivateKey.(crypto.Signer).Public(), pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	replaceFile(t, cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	tokens, tokenFile := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "token")
	secret, err := access.AddToken(tokens, access.Token{Name: "eu", Level: access.Read, Created: end.AddDate(-1, 0, 0), Expires: end})
	if err != nil {
		t.Fatal(err)
	}
	replaceFile(t, tokenFile, []byte(secret))
	us := startSite(t, "us-1", "us", func(cfg *agent.Config) {
		cfg.RPCTLSAddr, cfg.TLSCert, cfg.TLSKey, cfg.TLSClientCA, cfg.TokensFile = "127.0.0.1:0", cert, key, cert, tokens
	})
	addr := "tls://" + us.RPCTLSAddr()
	eu := startSite(t, "eu-1", "eu", nil, agent.Site{
		Name: "us", Addresses: []string{addr}, CAFile: cert, ClientCertFile: cert, ClientKeyFile: key, TokenFile: tokenFile,
	})
	at := " expires at " + end.UTC().Format(time.RFC3339)
	awaitFaults(t, eu, "the token"+at, "the client certificate"+at, "the certificate of "+addr+at)
	awaitHTTP(t, eu, "/metrics", `gossip_site_gateway_expiry_timestamp_seconds{site="us",gateway="eu-1"} `, "gossip_credential_faults 0")
	awaitFaults(t, us, `the token "eu"`+at, "tls_cert"+at, "tls_client_ca"+at)
	awaitHTTP(t, us, "/metrics", "gossip_credential_faults 3", `gossip_credential_expiry_timestamp_seconds{setting="tls_cert"} `)
	replaceFile(t, key, nil)
	awaitFaults(t, us, "the certificate in tls_cert cannot be used")
}
