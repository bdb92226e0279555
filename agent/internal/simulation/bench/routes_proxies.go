//go:build linux

package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const traefik = "Traefik"

// routeProxy is a proxy that takes its routes from tags. Its start returns it also after an error, so
// that the caller can stop its processes.
type routeProxy struct {
	balancer           // its first process is the proxy
	label    string    // of its column
	lbsync   *exec.Cmd // nil for Traefik
	tag      func(route int) string
}

// startIn starts a process of the proxy in a folder.
func (p *routeProxy) startIn(c *cluster, dir, program string, args ...string) (*exec.Cmd, error) {
	cmd := exec.CommandContext(c.ctx, program, args...) //nolint:gosec // the measured programs
	cmd.Dir = dir
	if err := c.startOn(0, cmd); err != nil {
		return nil, err
	}
	p.processes = append(p.processes, cmd)
	return cmd, nil
}

// startRoutingHAProxy starts an HAProxy without frontends, and lets 'gossip-lbsync init' add the
// routes. So the measurement includes all its header rules, checks and retries.
func (c *cluster) startRoutingHAProxy(haproxy string) (*routeProxy, error) {
	dir := filepath.Join(c.dir, "haproxy")
	p := &routeProxy{label: gossip, tag: func(route int) string { return "route=" + routeHost(route) + routePath }}
	p.addr = c.clientAddr(0, 8080).String()
	p.socket = filepath.Join(dir, "admin")
	main := filepath.Join(dir, "haproxy.cfg")
	folder := filepath.Join(dir, "conf.d")
	pidFile := filepath.Join(dir, "pid")
	settings := filepath.Join(dir, "lbsync.hcl")

	lbsync, err := c.lbsync()
	err = errors.Join(err,
		os.MkdirAll(folder, 0o700),
		os.WriteFile(main, fmt.Appendf(nil, "global\n  stats socket %s level admin\n"+
			"defaults\n  mode http\n  timeout connect 5s\n  timeout client 50s\n  timeout server 50s\n", p.socket), 0o600),
		os.WriteFile(settings, fmt.Appendf(nil, "state_dir = \"state\"\nsource \"gossip\" {\n  address = %q\n}\n",
			c.agents[0].rpcAddr), 0o600))
	if err != nil {
		return p, err
	}

	if _, err := p.startIn(c, dir, haproxy, "-W", "-S", p.socket+"-master", "-p", pidFile, "-f", main, "-f", folder); err != nil {
		return p, err
	}
	c.awaitSize(pidFile, 1)
	c.sleep(time.Second) // while the master executes itself again, init cannot read its command line

	setUp := exec.CommandContext(c.ctx, lbsync, "init", "haproxy", "-routes", "-domain", routeDomain, //nolint:gosec // as above
		"-listen", p.addr, "-config", settings, "-pid-file", pidFile)
	if out, err := c.output(0, setUp); err != nil {
		return p, fmt.Errorf("gossip-lbsync init: %w: %s", err, out)
	}
	if err := allowLoopback(settings); err != nil {
		return p, err
	}
	p.lbsync, err = p.startIn(c, dir, lbsync, "run", "-config", settings)
	return p, err
}

// allowLoopback lets the routes have servers with loopback addresses, which all hosts have here.
func allowLoopback(settings string) error {
	const block = "service \"routes\" {\n"
	text, err := os.ReadFile(settings) //nolint:gosec // in the folder of the test
	if err != nil {
		return err
	}
	before, after, found := strings.Cut(string(text), block)
	if !found {
		return fmt.Errorf("gossip-lbsync init has not written the service routes:\n%s", text)
	}
	return os.WriteFile(settings, []byte(before+block+"  endpoint { allow_loopback = true }\n"+after), 0o600) //nolint:gosec // as above
}

// traefikFolder returns where .ci/deps installs Traefik.
func traefikFolder() string {
	cache, _ := os.UserCacheDir() // without one, the program is reported as missing
	return filepath.Join(cache, "gossip", "traefik", "bin")
}

// startTraefik starts Traefik with the settings of docs/reference/lbsync/templates.md. It
// reads Consul's API from the agent.
func (c *cluster) startTraefik(program string) (*routeProxy, error) {
	p := &routeProxy{label: traefik, tag: func(route int) string {
		return fmt.Sprintf("traefik.http.routers.%s.rule=Host(`%s`) && PathPrefix(`%s`)",
			serviceName(route), routeHost(route), routePath)
	}}
	p.addr = c.clientAddr(0, 8080).String()

	// Without a default certificate, each change would wait for a new RSA key.
	certificate := filepath.Join(c.dir, "default.pem")
	settings := filepath.Join(c.dir, "certificate.yml")
	text := fmt.Appendf(nil, "tls: {stores: {default: {defaultCertificate: {certFile: %q, keyFile: %[1]q}}}}\n", certificate)
	if err := errors.Join(writeCertificate(certificate), os.WriteFile(settings, text, 0o600)); err != nil {
		return p, err
	}

	_, err := p.startIn(c, c.dir, program,
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--entryPoints.web.address="+p.addr,
		"--providers.file.filename="+settings,
		"--providers.providersThrottleDuration=100ms",
		"--providers.consulCatalog.watch=true",
		"--providers.consulCatalog.endpoint.address="+c.clientAddr(0, httpPort).String())
	return p, err
}

// writeCertificate writes a self-signed certificate and its key into one file.
func writeCertificate(path string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{DNSNames: []string{routeDomain}, NotAfter: time.Now().Add(24 * time.Hour)}
	certificate, certificateErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certificateErr, keyErr); err != nil {
		return err
	}

	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return os.WriteFile(path, text, 0o600)
}
