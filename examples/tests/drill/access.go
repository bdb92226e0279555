package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

// Files in the directory of the stage, which is the operator's workstation.
const (
	tokensFile    = "tokens"
	operatorToken = "operator.token"
	balancerToken = "balancer.token"
	caFile        = "ca.pem"
)

const tlsAddr = "127.0.0.1:7374"

// createCredentials creates the first tokens and certificates, if the fleet has them.
func (d *drill) createCredentials() {
	if d.fleet.tokens {
		d.write(operatorToken, d.newToken("operator", "operate"))
		d.write(balancerToken, d.newToken("balancer", "write"))
	}
	if d.fleet.tls {
		d.authority = d.newAuthority()
		d.write(caFile, d.authority.pem)
		d.issue(d.authority, "client")
	}
}

// configureAccess adds tokens and TLS to the settings of a host. A new host also gets the files.
func (d *drill) configureAccess(h *host, config map[string]any) {
	_, err := os.Stat(d.path(h, "agent.json"))
	isNew := err != nil

	if d.fleet.tokens {
		config["tokens_file"] = d.path(h, tokensFile)
		config["default_level"] = "read"
		if isNew {
			d.installTokens(h)
		}
	}

	if d.fleet.tls {
		config["rpc_tls_addr"] = tlsAddr
		config["tls_client_ca"] = d.path(h, caFile)
		config["tls_cert"] = d.path(h, "agent.pem")
		config["tls_key"] = d.path(h, "agent.key")
		config["tls_client_levels"] = map[string]string{"client": "write", "old-client": "write"}
		if isNew {
			d.installCertificate(h)
		}
	}
}

func (d *drill) operatorEnv() []string {
	if !d.fleet.tokens {
		return nil
	}
	return []string{"GOSSIP_TOKEN_FILE=" + d.stage.Path(operatorToken)}
}

func (d *drill) tlsEnv(client string) []string {
	return []string{
		"GOSSIP_RPC_ADDR=tls://" + tlsAddr, "GOSSIP_CA_FILE=" + d.stage.Path(caFile),
		"GOSSIP_CLIENT_CERT_FILE=" + d.stage.Path(client+".pem"), "GOSSIP_CLIENT_KEY_FILE=" + d.stage.Path(client+".key"),
	}
}

// sourceOptions returns the options with which gossip-lbsync reaches its agent.
func (d *drill) sourceOptions() (options string) {
	if d.fleet.tokens {
		options += fmt.Sprintf("key_file = %q\n", d.stage.Path(balancerToken))
	}
	if d.fleet.tls {
		options += fmt.Sprintf("address = %q\nca_file = %q\nclient_cert_file = %q\nclient_key_file = %q\n",
			"tls://"+tlsAddr, d.stage.Path(caFile), d.stage.Path("client.pem"), d.stage.Path("client.key"))
	}
	return options
}

// tool runs a command of gossip that needs no agent, and returns its output.
func (d *drill) tool(args ...string) string {
	d.step(nil, "gossip %s", strings.Join(args, " "))
	r, err := d.stage.Run(context.Background(), nil, "gossip", args...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("gossip %s: %s", strings.Join(args, " "), r.Stderr)
	}
	d.must(err)
	return strings.TrimSpace(r.Stdout)
}

func (d *drill) newToken(name, level string) string {
	return d.tool("token", "new", name, "-level", level, "-tokens-file", d.stage.Path(tokensFile))
}

func (d *drill) installTokens(h *host) {
	d.write(h.id+"/"+tokensFile, d.read(d.stage.Path(tokensFile)))
}

func (d *drill) installCertificate(h *host) {
	d.write(h.id+"/"+caFile, d.read(d.stage.Path(caFile)))
	d.issue(d.authority, h.id+"/agent")
}

// certificate is a certificate with its key.
type certificate struct {
	*x509.Certificate
	key ed25519.PrivateKey
	pem string
}

func (d *drill) newAuthority() *certificate {
	return d.sign(nil, &x509.Certificate{
		Subject:               pkix.Name{CommonName: rand.Text()},
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	})
}

// issue creates a certificate for 127.0.0.1, and writes the files NAME.pem and NAME.key.
func (d *drill) issue(authority *certificate, name string) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	d.save(d.sign(authority, template), name)
}

func (d *drill) save(c *certificate, name string) {
	key, err := x509.MarshalPKCS8PrivateKey(c.key)
	d.must(err)
	d.write(name+".key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	d.write(name+".pem", c.pem)
}

// sign returns a certificate of an authority, or a self-signed one if that is nil.
func (d *drill) sign(authority *certificate, template *x509.Certificate) *certificate {
	public, private, err := ed25519.GenerateKey(nil)
	d.must(err)
	template.NotAfter = time.Now().AddDate(0, 0, 90)
	if authority == nil {
		authority = &certificate{Certificate: template, key: private}
	}

	der, err := x509.CreateCertificate(rand.Reader, template, authority.Certificate, public, authority.key)
	d.must(err)
	parsed, err := x509.ParseCertificate(der)
	d.must(err)
	return &certificate{parsed, private, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
}
