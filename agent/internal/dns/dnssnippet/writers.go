package dnssnippet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Plain code writes the configuration. A template engine looks up methods by name, so the linker
// would keep every method of the agent, which costs megabytes of memory.

// values are the prepared parameters.
type values struct {
	Params
	name   string           // the zone without its last dot
	id     string           // the same as one word
	addrs  []netip.AddrPort // of all agents
	listen netip.AddrPort   // of HAProxy; zero without Params.Listen
}

// join formats the addresses of all agents and joins them.
func (v values) join(format func(netip.AddrPort) string, between string) string {
	list := make([]string, len(v.addrs))
	for i, a := range v.addrs {
		list[i] = format(a)
	}
	return strings.Join(list, between)
}

// hasRemoteAgent reports whether an agent has an address other than loopback.
func (v values) hasRemoteAgent() bool {
	return slices.ContainsFunc(v.addrs, func(a netip.AddrPort) bool { return !a.Addr().IsLoopback() })
}

// separated formats an address with a separator before the port.
func separated(by string) func(netip.AddrPort) string {
	return func(a netip.AddrPort) string { return fmt.Sprint(a.Addr(), by, a.Port()) }
}

var writers = map[string]func(values) string{
	"bind":             bind,
	"coredns":          coredns,
	"dnsmasq":          dnsmasq,
	"haproxy":          haproxy,
	"pdns-recursor":    pdnsRecursor,
	"systemd-resolved": systemdResolved,
	"unbound":          unbound,
}

// bind returns a forward zone for named.conf, with trust anchors or an exemption from validation.
func bind(v values) string {
	var b strings.Builder
	b.WriteString("# named.conf; then: rndc reconfig\n")
	if len(v.Anchor) > 0 {
		b.WriteString("trust-anchors {\n")
		for _, ds := range v.Anchor {
			f := strings.Fields(ds) // key tag, algorithm, digest type, digest
			fmt.Fprintf(&b, "  \"%s.\" static-ds %s %s %s \"%s\";\n", v.name, f[0], f[1], f[2], f[3])
		}
		b.WriteString("};\n")
	} else {
		fmt.Fprintf(&b, "# The zone is not signed. Add this line to the options that are there.\n"+
			"options {\n  validate-except { \"%s\"; };\n};\n", v.name)
	}

	b.WriteString("# BIND 9.18.28 and later answer SERVFAIL for more than 100 records of one name and type. " +
		"Gossip agents send at most\n" +
		"# 100. If you set dns_answers to more, add the option \"max-records-per-type 0;\".\n")
	fmt.Fprintf(&b, "zone \"%s\" {\n  type forward;\n  forward only;\n  forwarders { %s; };\n};\n",
		v.name, v.join(separated(" port "), "; "))
	return b.String()
}

func coredns(v values) string {
	return fmt.Sprintf("# Corefile\n%s:53 {\n    errors\n    forward . %s\n}\n", v.name, v.join(netip.AddrPort.String, " "))
}

// dnsmasq returns the configuration of dnsmasq. It lacks no-negcache, which only users of
// min-cache-ttl need. That option applies to all zones, so each lookup of a missing public name or
// AAAA record would go to the upstream server again.
func dnsmasq(v values) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# /etc/dnsmasq.d/%s.conf; then: systemctl restart dnsmasq\n", v.id)
	if v.hasRemoteAgent() {
		b.WriteString("# Set dns_cookies = \"off\" on the agents. dnsmasq passes their cookies on, and programs with c-ares\n" +
			"# then drop its replies for other names.\n")
	}
	fmt.Fprintf(&b, "server=/%s/%s\n", v.name, v.join(separated("#"), "\nserver=/"+v.name+"/"))
	if len(v.addrs) > 1 {
		b.WriteString("# Without this, dnsmasq keeps asking an agent that is down.\nall-servers\n")
	}
	fmt.Fprintf(&b, "# Members have private addresses, which stop-dns-rebind would drop.\nrebind-domain-ok=/%s/\n", v.name)
	for _, ds := range v.Anchor {
		fmt.Fprintf(&b, "# Counts if dnssec is set.\ntrust-anchor=%s,%s\n", v.name, strings.Join(strings.Fields(ds), ","))
	}
	return b.String()
}

// haproxySlots is the number of servers in HAProxy's configuration.
const haproxySlots = 200

// HAProxyPayload is the size of the answers that HAProxy accepts. It holds haproxySlots SRV records
// with the longest possible targets.
const HAProxyPayload = 65535

// haproxy returns a resolvers section for the agents, and a backend that follows the SRV records.
//
// With an address to listen on, that is a listen section, which needs no defaults. HAProxy lets two
// sections bind one port, and then mixes their requests. So the names have only the port, which makes
// HAProxy reject the second section. The first and last line let a script replace the snippet.
//
// HAProxy ignores SRV priorities, and never turns to a server with the weight 0 by itself. So one
// name lists the active instances, and all instances are its backup servers. HAProxy follows a
// drain seconds late, and relies on redispatching meanwhile.
func haproxy(v values) string {
	if !v.listen.IsValid() {
		return haproxySections(v, v.id, "backend "+v.Service+"\n")
	}
	name := fmt.Sprintf("gossip-%d", v.listen.Port())
	return "# BEGIN " + name + "\n" + haproxySections(v, name, haproxyListen(name, v.listen)) + "# END " + name + "\n"
}

// haproxySections returns the resolvers section with this name, and the section that begins with heading.
func haproxySections(v values, resolvers, heading string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# haproxy.cfg; then: systemctl reload haproxy\nresolvers %s\n", resolvers)
	for i, a := range v.addrs {
		fmt.Fprintf(&b, "  nameserver agent%d %s\n", i+1, a)
	}
	fmt.Fprintf(&b, "  # HAProxy uses what fits into one UDP answer. Before version 2.4, it accepts at most 8192.\n"+
		"  accepted_payload_size %d\n", HAProxyPayload)
	b.WriteString(`  # Remove a server 2 s after it has left the answers, and the last one after 5 s.
  hold obsolete 2s
  hold nx 5s
  hold other 5s
  # Keep the servers for a day when the agents do not answer.
  hold refused 1d
  hold timeout 1d
`)

	b.WriteString("\n" + heading)
	// A drain lasts 1 s by default, so HAProxy still has a server when that stops. A shorter timeout
	// fails on a full link.
	b.WriteString(`  # If a server has stopped or is silent, send the request to another one.
  option redispatch 1
  timeout connect 2s
  # Otherwise those 2 s also limit the wait for a server that has reached its maxconn.
  timeout queue 1m
`)
	fmt.Fprintf(&b, "  # HAProxy uses at most %d servers. allow-dup-ip allows several instances on one host.\n", haproxySlots)
	// The first template ignores no error, which is safe because the second one has the same servers.
	// They also serve if the agent is too old to know the first name. The second name is that of
	// DNS-SD, which lists all zones even for a service that prefers the own one.
	options := "resolvers " + resolvers + " resolve-prefer ipv4 resolve-opts allow-dup-ip init-addr none check"
	fmt.Fprintf(&b, "  # These instances get the traffic. One that takes no connection is out until it passes a check.\n"+
		"  server-template %[1]s %[2]d _active._%[1]s._tcp.service.%[3]s %[4]s "+
		"observe layer4 error-limit 1 on-error mark-down fastinter 200ms downinter 500ms rise 1\n",
		v.Service, haproxySlots, v.name, options)
	fmt.Fprintf(&b, "  # If all of them are out, HAProxy tries every instance, also the backups.\n  option allbackups\n"+
		"  server-template %[1]s-any %[2]d _%[1]s._tcp.%[3]s %[4]s backup\n",
		v.Service, haproxySlots, v.name, options)
	return b.String()
}

// haproxyListen returns the first lines of a listen section for HTTP. Its timeouts for clients and
// servers are those of Debian's haproxy.cfg.
func haproxyListen(name string, at netip.AddrPort) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Give the units of calling programs After=haproxy.service, so that they stop before HAProxy.\n"+
		"listen %s\n", name)
	if !at.Addr().IsLoopback() && !at.Addr().IsUnspecified() {
		b.WriteString("  # If this address appears late in a boot, as that of Docker's bridge does, HAProxy needs\n" +
			"  # the sysctl net.ipv4.ip_nonlocal_bind = 1, or net.ipv6.ip_nonlocal_bind = 1.\n")
	}
	fmt.Fprintf(&b, "  bind %s:%d\n", at.Addr(), at.Port())
	b.WriteString(`  mode http
  balance roundrobin
  timeout client 50s
  timeout server 50s
  timeout tunnel 1h
  retries 3
`)
	return b.String()
}

// pdnsRecursor returns the configuration of PowerDNS Recursor twice: as recursor.conf with a Lua file
// for versions before 5.2, and as YAML in comments for later ones.
func pdnsRecursor(v values) string {
	var b strings.Builder
	addrs := v.join(netip.AddrPort.String, ";")
	fmt.Fprintf(&b, "# /etc/powerdns/recursor.conf (versions before 5.2); then: systemctl restart pdns-recursor\n"+
		"# If the file has a forward-zones line already, add the zone to it.\nforward-zones=%s=%s\n", v.name, addrs)
	hosts := func(between string) string {
		return v.join(func(a netip.AddrPort) string { return a.Addr().String() }, between)
	}
	fmt.Fprintf(&b, "# Without these lines, the zone fails for up to 2 minutes after a restart of the agent.\n"+
		"dont-throttle-netmasks=%s\npacketcache-servfail-ttl=0\n", hosts(","))

	// Write the trust anchors for the Lua file, and collect the same ones for the YAML form.
	fmt.Fprintf(&b, "lua-config-file=/etc/powerdns/%s.lua\n# Put this into the file %[1]s.lua:\n", v.id)
	var yamlAnchors string
	if len(v.Anchor) == 0 {
		fmt.Fprintf(&b, "#   addNTA(\"%s\", \"not signed\")\n", v.name)
		yamlAnchors = fmt.Sprintf("negative_trustanchors:\n#       - name: %s\n#         reason: not signed\n", v.name)
	} else {
		yamlAnchors = fmt.Sprintf("trustanchors:\n#       - name: %s\n#         dsrecords:\n", v.name)
		for _, ds := range v.Anchor {
			ds = strings.Join(strings.Fields(ds), " ")
			fmt.Fprintf(&b, "#   addTA(\"%s\", \"%s\")\n", v.name, ds)
			yamlAnchors += fmt.Sprintf("#           - \"%s\"\n", ds)
		}
	}

	fmt.Fprintf(&b, "#\n# Version 5.2 and later: /etc/powerdns/recursor.d/%s.yml\n"+
		"#   recursor:\n#     forward_zones:\n#       - zone: %s\n"+
		"#         forwarders: [\"%s\"]\n#   dnssec:\n#     %s",
		v.id, v.name, v.join(netip.AddrPort.String, "\", \""), yamlAnchors)
	fmt.Fprintf(&b, "#   outgoing:\n#     dont_throttle_netmasks: [\"%s\"]\n#   packetcache:\n#     servfail_ttl: 0\n",
		hosts("\", \""))
	return b.String()
}

// systemdResolved returns the configuration of systemd-resolved. It sends any query to any of the
// global servers in resolved.conf, so an agent must not be one of several. A network link for the
// zone avoids that. But queries for a link go through this link, except to loopback addresses, so an
// agent on another host has to be a global server.
func systemdResolved(v values) string {
	if v.hasRemoteAgent() {
		return resolvedGlobalServers(v)
	}
	return resolvedLinkUnit(v)
}

// Link returns the name of the network link through which systemd-resolved forwards a zone.
func Link(zone string) string {
	id := strings.ReplaceAll(strings.TrimSuffix(zone, "."), ".", "-")
	return strings.TrimRight(id[:min(len(id), maxLinkName)], "-")
}

// resolvedLinkUnit returns a systemd unit that creates a network link, and makes systemd-resolved
// send only the queries for the zone to the agents on this host.
func resolvedLinkUnit(v values) string {
	var b strings.Builder
	link := Link(v.name)
	fmt.Fprintf(&b, "# /etc/systemd/system/%s-dns.service (systemd 246 or later); "+
		"then: systemctl enable --now %[1]s-dns\n", v.id)
	if len(v.Anchor) > 0 {
		trustResolved(&b, v)
	}

	fmt.Fprintf(&b, "[Unit]\nDescription=Forward DNS queries for %s. to the gossip agent\n"+
		"After=systemd-resolved.service\nPartOf=systemd-resolved.service\n", v.name)
	b.WriteString(bootOrder)

	b.WriteString("[Service]\nType=oneshot\nRemainAfterExit=yes\n")
	fmt.Fprintf(&b, "ExecStart=-ip link add %s type dummy\n"+
		"# For kernels without dummy links.\nExecStart=-ip link add %[1]s type bridge\n"+
		"ExecStart=ip address replace %[2]s dev %[1]s\nExecStart=ip link set %[1]s up\n", link, linkAddr)
	fmt.Fprintf(&b, "ExecStart=resolvectl dns %s %s\nExecStart=resolvectl domain %[1]s ~%[3]s\n"+
		"ExecStart=resolvectl default-route %[1]s no\n",
		link, v.join(netip.AddrPort.String, " "), v.name)
	fmt.Fprintf(&b, "ExecStart=resolvectl dnsovertls %s no\n", link)
	if len(v.Anchor) == 0 {
		fmt.Fprintf(&b, "ExecStart=resolvectl dnssec %s no\n", link)
	}

	fmt.Fprintf(&b, bootWait, v.name)
	fmt.Fprintf(&b, "ExecStop=ip link delete %s\n\n[Install]\nWantedBy=systemd-resolved.service\n", link)
	return b.String()
}

// resolvedGlobalServers returns a file for resolved.conf.d that makes the agents the global servers.
func resolvedGlobalServers(v values) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# /etc/systemd/resolved.conf.d/%s.conf (systemd 246 or later); "+
		"then: systemctl restart systemd-resolved\n", v.id)
	b.WriteString("# This works only while no other file sets DNS=, " +
		"since systemd-resolved asks any of these servers for any name.\n" +
		"# It does not work with DNSOverTLS=yes either.\n" +
		"# Otherwise answer DNS on this host, by an agent or by 'gossip dns serve', and print this for 127.0.0.1.\n")
	trustResolved(&b, v)
	fmt.Fprintf(&b, "[Resolve]\nDNS=%s\nDomains=~%s\n", v.join(netip.AddrPort.String, " "), v.name)
	return b.String()
}

// linkAddr is the address of the link: systemd-resolved ignores a link without one. It is reserved
// for documentation. Consul counts 192.0.2.0/24 as private, and does not start with two such
// addresses.
const linkAddr = "203.0.113.1/32"

// bootOrder holds back programs that look up names at their start. Debian's haproxy.service does
// not wait for nss-lookup.target. The unit is not ordered after gossip.service: that would be a
// cycle on a host that starts the agent after such a program.
const bootOrder = `# At boot, programs that look up names start after this unit.
After=network-online.target
Wants=nss-lookup.target
Before=nss-lookup.target haproxy.service

`

// bootWait waits for the SOA record, which the agent serves only when it is ready. Otherwise nginx
// with a name of the zone stays down after each reboot. The limit lets a host boot without its
// cluster. The command does not use gossip, so the unit works with every version of it.
const bootWait = `# At boot, wait up to 30 s until the agent is ready.
ExecStartPost=-timeout 30 sh -c 'systemctl -q is-active nss-lookup.target || systemctl is-enabled gossip 2>&1 | grep -qx disabled || until resolvectl query -p dns -t SOA %s. >/dev/null 2>&1; do sleep 0.2; done'
`

// maxLinkName is the maximum length of an interface name on Linux.
const maxLinkName = 15

// trustResolved explains what to do if systemd-resolved validates DNSSEC.
func trustResolved(b *strings.Builder, v values) {
	if len(v.Anchor) == 0 {
		fmt.Fprintf(b, "# With DNSSEC=yes, also put the line \"%s\" "+
			"into /etc/dnssec-trust-anchors.d/%s.negative: the zone is not signed.\n", v.name, v.id)
		return
	}
	fmt.Fprintf(b, "# To have the signatures checked, set DNSSEC=yes in resolved.conf and put this into\n"+
		"# /etc/dnssec-trust-anchors.d/%s.positive:\n", v.id)
	for _, ds := range v.Anchor {
		fmt.Fprintf(b, "#   %s IN DS %s\n", v.name, ds)
	}
}

// unbound returns a forward zone for Unbound, with the server options that the zone requires.
func unbound(v values) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# /etc/unbound/unbound.conf.d/%s.conf; then: unbound-control reload\nserver:\n", v.id)
	if slices.ContainsFunc(v.addrs, func(a netip.AddrPort) bool { return a.Addr().IsLoopback() }) {
		b.WriteString("  do-not-query-localhost: no\n")
	}

	for _, ds := range v.Anchor {
		fmt.Fprintf(&b, "  trust-anchor: \"%s. DS %s\"\n", v.name, ds)
	}
	if len(v.Anchor) == 0 {
		fmt.Fprintf(&b, "  # The root zone has no such domain, and this zone is not signed.\n  domain-insecure: \"%s.\"\n",
			v.name)
	} else {
		b.WriteString("  # Otherwise programs with c-ares fail for up to an hour after the outage of a service. " +
			"Applies to all zones.\n  aggressive-nsec: no\n")
	}

	fmt.Fprintf(&b, "  # Members have private addresses, which private-address would drop.\n  private-domain: \"%s.\"\n",
		v.name)
	// infra-host-ttl applies to all zones, because Unbound cannot set it for one. With each alternative
	// (queries over TCP, infra-keep-probing, infra-cache-max-rtt), Unbound kept failing for over 10 s.
	b.WriteString("  # Ask the agent again soon after an outage, not after up to 15 minutes. " +
		"Applies to all zones.\n  infra-host-ttl: 1\n")
	fmt.Fprintf(&b, "forward-zone:\n  name: \"%s.\"\n  forward-addr: %s\n",
		v.name, v.join(separated("@"), "\n  forward-addr: "))
	return b.String()
}
