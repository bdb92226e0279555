package dnspath

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// The checks, from the agent to the programs on this host.
const (
	agentCheck    = "agent"    // the agent's DNS, asked directly
	resolverCheck = "resolver" // a server in resolv.conf
	systemCheck   = "system"   // the lookup that programs use
)

// Config has the zone to test, and the functions for queries.
type Config struct {
	Server string // host:port of the agent's DNS
	Zone   string // with the last dot
	OS     string // as runtime.GOOS
	// Resolvers are the host's resolvers in order, as host:port. Unknown explains why there are
	// none.
	Resolvers []string
	Unknown   string
	// Global are the global servers of systemd-resolved, as host:port. It sends any query to any of
	// them.
	Global []string
	// Host is a name with addresses to look up; "" means the zone's primary server.
	Host string
	Ask  func(context.Context, dnsclient.Question) (dnsclient.Answer, error)
	// Lookup returns the addresses of a host, as programs on this host see them.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// The exit codes.
const (
	CodeOK       = 0
	CodeNoAgent  = 2 // the agent's DNS does not answer
	CodeNotReady = 3 // it answers, but has not joined its cluster or serves another zone
	CodeResolver = 4 // a resolver of the host does not forward the zone
	CodeSystem   = 5 // only the system's lookup fails
)

// Check tests the path that a query for the zone takes on this host: the agent, then the resolvers,
// then the lookup that programs use. It stops if the agent fails. code is the exit code.
func Check(ctx context.Context, cfg Config) (findings []api.Finding, code int) {
	c := &check{cfg: cfg}
	code = c.agent(ctx)
	if code != CodeOK {
		return c.findings, code
	}
	c.resolvers(ctx)
	c.system(ctx)

	// A fault of a resolver has priority over one of the system's lookup.
	for _, f := range c.findings {
		switch {
		case f.Level != api.LevelFault:
			// Only faults change the exit code.
		case f.Check == resolverCheck:
			return c.findings, CodeResolver
		default:
			code = CodeSystem
		}
	}
	return c.findings, code
}

// check is one run of Check. It keeps the agent's answers, to compare those of resolvers with them.
type check struct {
	cfg      Config
	findings []api.Finding
	soa      string       // primary and mailbox of the agent's SOA record, which identify the zone
	host     string       // the name that the system's lookup must find
	addrs    []netip.Addr // of the host
	largest  service      // none if every service fits into one packet
}

func (c *check) add(name string, level api.Level, code, remedy, format string, args ...any) {
	c.findings = append(c.findings, api.Finding{
		Check:  name,
		Level:  level,
		Code:   code,
		Text:   fmt.Sprintf(format, args...),
		Remedy: remedy,
	})
}

// agent asks the agent's DNS for the SOA record of the zone, over UDP and TCP. If the agent serves
// the zone, it selects the host and the service for the later checks. It returns an exit code.
func (c *check) agent(ctx context.Context) (code int) {
	q := dnsclient.Question{Server: c.cfg.Server, Name: c.cfg.Zone, Type: "SOA"}
	a, err := c.cfg.Ask(ctx, q)
	switch {
	case err != nil:
		c.add(agentCheck, api.LevelFault, codes.DNSDown,
			"start an agent with DNS on this host (see the section dns of '"+
				suggest.Command("gossip info")+"'), "+
				"or set its address with -dns-addr",
			"nothing answers at %s: %v", c.cfg.Server, cause(err))
		return CodeNoAgent
	case a.Rcode == "SERVFAIL":
		c.add(agentCheck, api.LevelFault, codes.NotReady,
			"run '"+suggest.Command("gossip doctor")+"' for the cause; "+
				"on a new host, run '"+suggest.Command("gossip join")+"' with the output of '"+
				suggest.Command("gossip invite")+"' on a member",
			"%s answers, but the agent has not joined its cluster yet%s", c.cfg.Server, because(a))
		return CodeNotReady
	case a.Rcode == "REFUSED":
		c.add(agentCheck, api.LevelFault, codes.DNSWrongZone,
			"set the agent's zone with -dns-zone, or its address with -dns-addr",
			"%s answers, but not for %s%s", c.cfg.Server, c.cfg.Zone, because(a))
		return CodeNotReady
	case a.Rcode != "NOERROR" || soaOf(a) == "":
		c.add(agentCheck, api.LevelFault, codes.DNSOtherServer,
			"set the address of the agent's DNS with -dns-addr: another server answers there",
			"%s does not know %s (%s)%s", c.cfg.Server, c.cfg.Zone, a.Rcode, because(a))
		return CodeNotReady
	}
	c.soa = soaOf(a)

	q.TCP = true
	if _, err := c.cfg.Ask(ctx, q); err != nil {
		c.add(agentCheck, api.LevelWarn, codes.DNSWithoutTCP, "allow TCP to the DNS port: long answers need it",
			"%s answers over UDP, but not over TCP: %v", c.cfg.Server, cause(err))
	} else {
		c.add(agentCheck, api.LevelOK, "", "", "%s answers for %s over UDP and TCP", c.cfg.Server, c.cfg.Zone)
	}

	c.refusedClients(ctx)
	code = c.pickHost(ctx)
	if code == CodeOK {
		c.checkLargestService(ctx)
	}
	return code
}

// refusedClients reports the networks of local clients that the agent has refused its recursors.
func (c *check) refusedClients(ctx context.Context) {
	// The error is ignored: the agent answered just now.
	a, _ := c.cfg.Ask(ctx, dnsclient.Question{Server: c.cfg.Server, Name: "status." + c.cfg.Zone, Type: "TXT"})
	for _, r := range a.Records {
		if network, ok := strings.CutPrefix(strings.Trim(r.Data, `"`), "refused_network="); ok {
			c.add(agentCheck, api.LevelWarn, codes.DNSRefusesClients,
				"add this network to dns_recursor_clients, and restart the agent",
				"%s refuses outside names to local clients in %s", c.cfg.Server, network)
		}
	}
}

// pickHost selects the name for the system's lookup, and asks the agent for its addresses. The default
// is the zone's primary server. A name without addresses is a fault only if the user has chosen it.
func (c *check) pickHost(ctx context.Context) (code int) {
	c.host = c.cfg.Host
	if c.host == "" {
		c.host, _, _ = strings.Cut(c.soa, " ")
	}

	c.addrs = c.addresses(ctx, c.cfg.Server, c.host)
	if len(c.addrs) == 0 && c.cfg.Host != "" {
		c.add(agentCheck, api.LevelFault, codes.NameUnknown, "choose another name with -name",
			"%s has no address for %s", c.cfg.Server, c.host)
		return CodeNotReady
	}
	return CodeOK
}

// resolvers checks each resolver of the host.
func (c *check) resolvers(ctx context.Context) {
	if len(c.cfg.Resolvers) == 0 {
		c.add(resolverCheck, api.LevelUnknown, "", "", "the resolvers of this host are not known: %s", c.cfg.Unknown)
		return
	}
	for i, server := range c.cfg.Resolvers {
		if isStub(server) {
			if reported := c.reportMixedServers(ctx, server); reported {
				continue
			}
		}
		c.resolver(ctx, server, i)
	}
}

// isStub reports whether a resolver is systemd-resolved.
func isStub(server string) bool { return server == "127.0.0.53:53" || server == "127.0.0.54:53" }

// reportMixedServers adds a fault, and returns true, if the global servers of systemd-resolved include
// both agents and other servers. It then finds the zone only while it happens to use an agent. A
// server counts as an agent if it serves the agent's cluster. stub is the address of
// systemd-resolved.
func (c *check) reportMixedServers(ctx context.Context, stub string) bool {
	var agents, others []string
	for _, server := range c.cfg.Global {
		a, err := c.cfg.Ask(ctx, dnsclient.Question{
			Server:    server,
			Name:      c.cfg.Zone,
			Type:      "SOA",
			Recursive: server != c.cfg.Server,
		})
		if err == nil && c.servesCluster(ctx, server, soaOf(a)) {
			agents = append(agents, server)
		} else {
			others = append(others, server)
		}
	}

	if len(agents) == 0 || len(others) == 0 {
		return false
	}

	remedy := "remove " + strings.Join(agents, " ") + " from DNS= in resolved.conf and resolved.conf.d, then " +
		c.forwardRemedy(stub)
	c.add(resolverCheck, api.LevelFault, codes.ResolverMisconfigured, remedy,
		"%s (systemd-resolved) also sends queries for %s to %s, which does not know the zone: names are found only at times",
		stub, c.cfg.Zone, strings.Join(others, " and "))
	return true
}

// resolver asks one resolver of the host for the zone's SOA record, and adds a finding about whether
// it leads to the agent. place is its position in resolv.conf, from 0.
func (c *check) resolver(ctx context.Context, server string, place int) {
	q := dnsclient.Question{Server: server, Name: c.cfg.Zone, Type: "SOA", Recursive: true}
	a, err := c.cfg.Ask(ctx, q)

	switch {
	case err != nil && place == 0:
		c.add(resolverCheck, api.LevelFault, codes.ResolverDown, "start it, or remove it from resolv.conf",
			"%s, the first resolver of this host, does not answer: %v", server, cause(err))
	case err != nil:
		c.add(resolverCheck, api.LevelWarn, codes.ResolverDown,
			"start it, or remove it from resolv.conf: it is used when the resolvers before it fail",
			"%s does not answer: %v", server, cause(err))
	case soaOf(a) == c.soa:
		// It leads to the agent. If it fails for the largest service, findsLargest adds the fault.
		if c.findsLargest(ctx, server) {
			c.add(resolverCheck, api.LevelOK, "", "", "%s leads to the agent", server)
		}
	case c.servesCluster(ctx, server, soaOf(a)):
		if c.cfg.Host == "" {
			// That server may not know the agent as a name server.
			c.host = c.memberName()
			c.addrs = c.addresses(ctx, c.cfg.Server, c.host)
		}
		if c.findsLargest(ctx, server) {
			c.add(resolverCheck, api.LevelOK, "", "", "%s leads to another DNS server of this cluster", server)
		}
	case soaOf(a) != "":
		c.add(resolverCheck, api.LevelFault, codes.ResolverMisconfigured,
			"choose another name for the zone, or let the resolver forward this one to "+c.cfg.Server,
			"%s knows another zone %s, of %s", server, c.cfg.Zone, primaryOf(soaOf(a)))
	case a.Rcode == "NXDOMAIN" || a.Rcode == "NOERROR":
		c.add(resolverCheck, api.LevelFault, codes.ResolverMisconfigured, c.forwardRemedy(server),
			"%s does not know %s (%s): it does not forward the zone", server, c.cfg.Zone, a.Rcode)
	case a.Rcode == "REFUSED":
		c.add(resolverCheck, api.LevelFault, codes.ResolverMisconfigured,
			"allow queries from this host, and forward the zone: "+c.forwardRemedy(server),
			"%s refuses to answer%s", server, because(a))
	default:
		c.diagnoseFailure(ctx, q, a)
	}
}

// diagnoseFailure adds the fault of a resolver that has answered q with an error such as SERVFAIL.
// A second query tells a failed DNSSEC validation from other causes.
func (c *check) diagnoseFailure(ctx context.Context, q dnsclient.Question, a dnsclient.Answer) {
	if c.bogus(ctx, q) {
		c.add(resolverCheck, api.LevelFault, codes.ResolverValidates,
			"exempt the zone from validation, or add its key: '"+
				suggest.Command("gossip dns snippet")+"' prints the configuration",
			"%s forwards %s, but rejects the answer, because DNSSEC validation fails%s",
			q.Server, c.cfg.Zone, because(a))
		return
	}
	c.add(resolverCheck, api.LevelFault, codes.ResolverFailing,
		"check that it forwards to "+c.cfg.Server+" and can reach this address: "+c.forwardRemedy(q.Server),
		"%s fails to get an answer about %s (%s)%s", q.Server, c.cfg.Zone, a.Rcode, because(a))
}

// bogus reports whether the resolver has the answer, but DNSSEC validation fails.
func (c *check) bogus(ctx context.Context, q dnsclient.Question) bool {
	q.Unchecked = true
	a, err := c.cfg.Ask(ctx, q)
	return err == nil && c.servesCluster(ctx, q.Server, soaOf(a))
}

// forwardRemedy returns how to make a resolver forward the zone.
func (c *check) forwardRemedy(server string) string {
	host, _, _ := net.SplitHostPort(server)
	addr, err := netip.ParseAddr(host)
	switch {
	case err == nil && addr == netip.AddrFrom4([4]byte{127, 0, 0, 53}):
		return "install the output of '" +
			suggest.Command("gossip dns snippet systemd-resolved") + "' where its first line says"
	case err == nil && addr.IsLoopback():
		return "install the output of '" +
			suggest.Command("gossip dns snippet dnsmasq") +
			"' (or unbound, or bind) where its first line says"
	}
	text := "ask its administrator to forward the zone to an agent that it can reach, " +
		"or run a resolver on this host (docs/reference/dns/resolvers.md has the steps for NetworkManager and systemd-resolved)"
	if host, _, _ := net.SplitHostPort(c.cfg.Server); strings.HasPrefix(host, "127.") || host == "::1" {
		text += "; this agent only answers programs on its own host (dns_addr)"
	}
	return text
}

// system looks up the host as programs do. The check passes if the result has one of the addresses
// that the agent knows.
func (c *check) system(ctx context.Context) {
	if len(c.addrs) == 0 {
		c.add(systemCheck, api.LevelUnknown, "", "",
			"the agent knows no address of %s; choose another name with -name", c.host)
		return
	}

	host := strings.TrimSuffix(c.host, ".")
	found, err := c.cfg.Lookup(ctx, host)
	matchesAgent := slices.ContainsFunc(found, func(a netip.Addr) bool { return slices.Contains(c.addrs, a.Unmap()) })

	resolverBroken := slices.ContainsFunc(c.findings, func(f api.Finding) bool {
		return f.Check == resolverCheck && f.Level == api.LevelFault
	})
	remedy := c.systemRemedy()
	if resolverBroken {
		remedy = "repair the resolver first"
	}

	switch {
	case matchesAgent:
		c.add(systemCheck, api.LevelOK, "", "", "programs on this host find %s", host)
	case err != nil:
		c.add(systemCheck, api.LevelFault, codes.LookupFailing, remedy,
			"programs on this host do not find %s: %v", host, err)
	default:
		c.add(systemCheck, api.LevelFault, codes.LookupFailing, remedy,
			"programs on this host find %s at %v, but the agent knows it at %v", host, found, c.addrs)
	}
}

// systemRemedy returns how to make the system's lookup find the zone.
func (c *check) systemRemedy() string {
	host, port, _ := net.SplitHostPort(c.cfg.Server)
	zone := strings.TrimSuffix(c.cfg.Zone, ".")
	switch c.cfg.OS {
	case "darwin":
		return fmt.Sprintf("write the lines 'nameserver %s' and 'port %s' to /etc/resolver/%s", host, port, zone)
	case "windows":
		return fmt.Sprintf("check that dns_addr has %s, and run in PowerShell as administrator: "+
			"Add-DnsClientNrptRule -Namespace .%s -NameServers %s", net.JoinHostPort(host, "53"), zone, host)
	}
	return "check the line hosts of /etc/nsswitch.conf, which must have dns (or resolve), and caches such as nscd"
}

// soaOf returns the primary and the mailbox of the SOA record in an answer, which identify a zone;
// "" if there is none.
func soaOf(a dnsclient.Answer) string {
	for _, r := range a.Records {
		if f := strings.Fields(r.Data); r.Type == "SOA" && len(f) >= 2 {
			return strings.ToLower(f[0] + " " + f[1])
		}
	}
	return ""
}

func primaryOf(soa string) string {
	name, _, _ := strings.Cut(soa, " ")
	return name
}

// cause removes the part of a dnsclient error that names the server.
func cause(err error) error {
	if inner := errors.Unwrap(err); inner != nil {
		return inner
	}
	return err
}

func because(a dnsclient.Answer) string {
	if a.Reason == "" {
		return ""
	}
	return ": " + a.Reason
}
