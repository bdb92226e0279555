//go:build linux

package bench

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

const (
	siteSize  = 5
	roundTrip = 80 * time.Millisecond
	tlsPort   = 7374
)

// The roles of a site's agents. The first is the one that the others join. In Consul, it and the
// gateways are the servers.
var (
	gateways = []int{1, 2}
	ordinary = []int{0, 3, 4}
	// The agents in offering have an instance of web0 and of db. In the first site, only the last
	// of them has an instance of web0.
	offering = []int{3, 4}
)

// federation is some sites of gossip or of Consul. Each follows all others, and web0 fails over from
// the first to the others in their order.
type federation struct {
	*bench
	net   *netns.Net
	sites []*site
}

// site is a cluster in a federation.
type site struct {
	*webCluster
	name  string
	links map[string]link // by the name of the other site

	resolvers []*resolver // of each agent
}

// link is the block of another site in the configuration of gateways.
type link struct {
	to       *site
	settings string
}

var siteAgents = agentKind{dns: true, http: true}

// federated runs f with sites of gossip, and then with sites of Consul.
func (b *bench) federated(f func(*federation) error, names ...string) error {
	return inTurn(b.gossipAndConsul(siteAgents), func(kind agentKind) error { return b.federate(kind, f, names...) })
}

// federate starts a site of one program for each name, runs f, and stops the sites.
func (b *bench) federate(kind agentKind, f func(*federation) error, names ...string) error {
	network, err := netns.New(siteSize * len(names))
	if err != nil {
		return err
	}
	defer network.Close()
	network.Sites(siteSize, roundTrip)

	fed := &federation{bench: b, net: network}
	for _, name := range names {
		s := fed.addSite(kind, name)
		defer s.end()
	}
	if err = fed.start(); err == nil {
		err = f(fed)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", kind.label, err)
	}
	return nil
}

func (f *federation) addSite(kind agentKind, name string) *site {
	c := &cluster{bench: f.bench, kind: kind, id: int(f.clusters.Add(1)), net: f.net, first: siteSize * len(f.sites)}
	s := &site{webCluster: c.web(siteSize), name: name, links: map[string]link{}}
	c.options = func(i int) []string {
		options := []string{"-datacenter=" + name}
		switch {
		case kind.label == gossip && slices.Contains(gateways, i):
			options = append(options, "-config-file="+s.file("gateway.hcl"))
		case kind.label == consul && i < consulServers:
			options = append(options, "-retry-join-wan="+f.net.Addr(0).String(), "-retry-interval-wan=1s")
		}
		return options
	}
	f.sites = append(f.sites, s)
	return s
}

// start links and starts all sites, and registers their services. It returns when the first site,
// the home site, answers DNS queries about the services of all.
func (f *federation) start() error {
	home := f.sites[0]
	var others []string
	for _, s := range f.sites[1:] {
		others = append(others, s.name)
	}
	if err := errors.Join(inTurn(f.sites, f.export), inTurn(f.sites, f.follow)); err != nil {
		return err
	}

	// Two agents of each site offer both services, except that the home site has web0 only once.
	err := inParallel(f.sites, func(s *site) error {
		if err := s.start(); err != nil {
			return err
		}
		return inTurn(offering, func(i int) error {
			if s == home && i == offering[0] {
				return s.offer(i, "db")
			}
			return errors.Join(s.offer(i, "db"), s.offer(i, "web0"))
		})
	})
	if err != nil {
		return err
	}

	// Let web0 fail over to the other sites. In Consul, a prepared query does that.
	if home.kind.label == consul {
		const query = `{"Name": "web0", "Service": {"Service": "web0", "Failover": {"Datacenters": ["%s"]}}}`
		_, _, err = home.call(0, http.MethodPost, "query", fmt.Sprintf(query, strings.Join(others, `", "`)))
	} else {
		_, err = home.agents[0].rpc.FailoverSet(f.ctx, api.FailoverRule{
			Service:     "web0",
			Sites:       others,
			ReturnAfter: api.Duration(time.Second),
		})
	}

	err = errors.Join(err,
		home.awaitAnswer("web0.query", home.addrs(offering[1])),
		home.awaitAnswer("db.service", home.addrs(offering...)))
	for name, l := range home.links {
		err = errors.Join(err, home.awaitAnswer("web0.service."+name, l.to.addrs(offering...)))
	}
	f.sleep(2 * time.Second) // until the messages about the start are sent
	return err
}

// start starts the agents of the site, and a DNS client on the host of each.
func (s *site) start() error {
	for _, i := range s.all {
		conn, err := s.net.Listen(s.first + i)
		if err != nil {
			return err
		}
		s.resolvers = append(s.resolvers, &resolver{conn: conn, server: s.clientAddr(i, dnsPort)})
		go s.resolvers[i].read()
	}
	if err := s.populate(siteSize); err != nil {
		return err
	}
	return s.await("web0", 0)
}

func (s *site) end() {
	s.client.CloseIdleConnections()
	for _, r := range s.resolvers {
		_ = r.conn.Close()
	}
	for _, a := range s.agents {
		a.kill()
	}
}

func (s *site) file(name string) string { return filepath.Join(s.dir, fmt.Sprint(s.id, "-", name)) }

// export writes the certificates of a site, and a token for its services.
func (f *federation) export(s *site) error {
	secret, err := access.AddToken(s.file("tokens"), access.Token{
		Name:  "sites",
		Level: access.Read,
		Scope: &access.Scope{Services: []string{"web0", "db", "app-*"}},
	})
	return errors.Join(err, os.WriteFile(s.file("token"), []byte(secret), 0o600), s.certify())
}

// certify writes the certificate of the site's authority, and a certificate and key that its
// gateways share.
func (s *site) certify() error {
	until := time.Now().Add(24 * time.Hour)
	seed := fmt.Appendf(nil, "%32d", s.id) // a predictable key will do: the network is not visible from outside
	signer := ed25519.NewKeyFromSeed(seed)
	authority := &x509.Certificate{
		Subject:               pkix.Name{CommonName: s.name},
		NotAfter:              until,
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	leaf := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "gateway"},
		NotBefore: until.Add(-48 * time.Hour),
		NotAfter:  until,
	}
	for _, i := range gateways {
		leaf.IPAddresses = append(leaf.IPAddresses, s.addr(i).AsSlice())
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	ca, err1 := x509.CreateCertificate(rand.Reader, authority, authority, signer.Public(), signer)
	cert, err2 := x509.CreateCertificate(rand.Reader, leaf, authority, public, signer)
	key, err3 := x509.MarshalPKCS8PrivateKey(private)

	write := func(name, kind string, der []byte) error {
		return os.WriteFile(s.file(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return errors.Join(err1, err2, err3,
		write("ca.pem", "CERTIFICATE", ca),
		write("cert.pem", "CERTIFICATE", cert),
		write("key.pem", "PRIVATE KEY", key))
}

// follow links a site to all others.
func (f *federation) follow(s *site) error {
	for _, other := range f.sites {
		if other.name != s.name {
			s.links[other.name] = link{to: other}
		}
	}
	return s.configure()
}

// relink replaces a link.
func (s *site) relink(l link) error {
	s.links[l.to.name] = l
	return s.configure()
}

// configure writes the configuration of the gateways, and reloads those that run.
func (s *site) configure() error {
	var text strings.Builder
	fmt.Fprintf(&text, "rpc_tls_addr = \"0.0.0.0:%d\"\ntls_cert = %q\ntls_key = %q\n"+
		"tokens_file = %q\ndefault_level = \"operate\"\n",
		tlsPort, s.file("cert.pem"), s.file("key.pem"), s.file("tokens"))
	for name, l := range s.links {
		fmt.Fprintf(&text, "site %q {\naddresses = [%q, %q]\nca_file = %q\ntoken_file = %q\n%s\n}\n",
			name, l.to.tlsAddr(gateways[0]), l.to.tlsAddr(gateways[1]),
			l.to.file("ca.pem"), l.to.file("token"), l.settings)
	}
	if err := os.WriteFile(s.file("gateway.hcl"), []byte(text.String()), 0o600); err != nil || len(s.agents) == 0 {
		return err
	}
	return inTurn(gateways, func(i int) error { return s.agents[i].cmd.Process.Signal(syscall.SIGHUP) })
}

func (s *site) tlsAddr(i int) string {
	return "tls://" + netip.AddrPortFrom(s.addr(i), tlsPort).String()
}

// addrs returns the DNS answer that has the instances on some agents.
func (s *site) addrs(agents ...int) string {
	var addrs []netip.Addr
	for _, i := range agents {
		addrs = append(addrs, s.addr(i))
	}
	return addrText(addrs)
}

// question returns the query for a name below the program's zone.
func (s *site) question(name string) []byte {
	return dnsQuestion(name + "." + strings.ToLower(s.kind.label))
}

// probe asks some agents for a name.
func (s *site) probe(name string, interval time.Duration, agents ...int) *probe {
	var servers []func() string
	query := s.question(name)
	for _, i := range agents {
		servers = append(servers, func() string { return s.resolvers[i].ask(query) })
	}
	return startProbe(s.ctx, name+" in "+s.name, interval, servers...)
}

// awaitAnswer waits until all agents give an answer.
func (s *site) awaitAnswer(name, want string) error {
	p := s.probe(name, pollEvery, s.all...)
	defer p.stop()
	_, err := p.await(want)
	return err
}

// without returns all agents but one.
func (s *site) without(i int) []int { return slices.Delete(slices.Clone(s.all), i, i+1) }

// awaitSite waits until the first agent's report about another site satisfies ok.
func (s *site) awaitSite(name string, ok func(api.Site) bool) (api.Site, error) {
	for began := time.Now(); ; s.sleep(100 * time.Millisecond) {
		resp, err := s.agents[0].rpc.Sites(s.ctx)
		i := slices.IndexFunc(resp.Sites, func(other api.Site) bool { return other.Name == name && ok(other) })
		if i >= 0 {
			return resp.Sites[i], nil
		}
		if err != nil || time.Since(began) > stepTimeout {
			return api.Site{}, errors.Join(err, fmt.Errorf("%s still reports %+v", s.name, resp.Sites))
		}
	}
}

// siteHealthy reports whether a site is up, and all gateways follow all its addresses.
func siteHealthy(s api.Site) bool {
	hasProblem := func(g api.SiteGateway) bool { return !g.Connected || len(g.Problems) > 0 }
	return s.State == api.SiteUp && len(s.Gateways) == len(gateways) && !slices.ContainsFunc(s.Gateways, hasProblem)
}
