package main

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
)

const (
	otherSite = "us"
	siteToken = "site.token"
)

// sites is the state of the link from prod to a second site.
type sites struct {
	minimum   int      // of the failover rule; 0 without one
	gateway   *host    // the agent of the other site that exports it
	followed  []string // the names in the site blocks of edge
	forgotWAN bool     // the operator has not set advertise_addr_wan in the other site
	tokens    int      // created so far
}

func (c *cluster) datacenter() string { return cmp.Or(c.site, c.id) }

// outside returns the address at which another site reaches a host.
func (h *host) outside() string { return cmp.Or(h.wan, h.addr) }

// configureSite adds the settings of sites.md: edge follows the first host of the other site.
func (d *drill) configureSite(h *host, config map[string]any) {
	config["datacenter"] = h.cluster.datacenter()
	if h.wan != "" { // both sites have the same private addresses, so the host has a second interface
		config["advertise"] = h.addr
	}
	// The hosts of the other site tell edge their second address, unless the operator forgets that.
	if h.wan != "" && h != d.edge && !d.forgotWAN {
		config["advertise_addr_wan"] = h.wan
	}

	switch {
	case h == d.gateway:
		config["rpc_tls_addr"] = "0.0.0.0:7374"
		config["tokens_file"] = d.stage.Path(tokensFile)
		config["tls_cert"] = d.stage.Path("gateway.pem")
		config["tls_key"] = d.stage.Path("gateway.key")
		config["default_level"] = "operate"
	case h == d.edge && len(d.followed) > 0:
		blocks := map[string]any{}
		for _, name := range d.followed {
			blocks[name] = map[string]any{
				"addresses":  []string{"tls://" + d.gateway.outside() + ":7374"},
				"ca_file":    d.stage.Path(caFile),
				"token_file": d.stage.Path(siteToken),
			}
		}
		config["site"] = blocks
	}
}

// foundSite starts a second site. If its private addresses are those of prod, it has its own switch,
// and edge reaches it through a third network.
func (d *drill) foundSite(n int) {
	c := d.newCluster(otherSite)
	hosts := d.newHosts(c, n)
	if d.fleet.overlap {
		for i, h := range hosts {
			h.addr = d.hosts[i].addr
			h.lan = otherSite
			h.wan = fmt.Sprint("10.1.0.", 11+i)
			d.oracle.Exposed(h.id, h.wan)
		}
	}

	// The first host is the gateway, from which edge reads the site over TLS.
	d.gateway = hosts[0]
	authority := d.newAuthority()
	d.write(caFile, authority.pem)
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(d.gateway.outside())}}
	d.save(d.sign(authority, template), "gateway")
	d.newToken("operator", "operate") // the agent needs a tokens file for its start
	d.foundCluster(c, hosts...)
	d.oracle.FailsOver(otherSite)
}

// link creates a token that exports a service, and lets edge follow the other site with it.
func (d *drill) link(service string) {
	d.sites.tokens++
	name := fmt.Sprint("site-prod-", d.sites.tokens)
	token := d.tool("token", "new", name, "-level", "read", "-service", service, "-tokens-file", d.stage.Path(tokensFile))
	d.write(siteToken, token)
	d.gossip(d.gateway, "reload")
	d.follow(otherSite)
}

// follow gives edge a block for each of these names of the other site, and no other.
func (d *drill) follow(names ...string) {
	d.followed = names
	d.step(d.edge, "write the site blocks %q, with the address %s", names, d.gateway.outside())
	d.configure(d.edge, d.prod.settings)
	d.gossip(d.edge, "reload")
}

// setRule lets web fail over to the sites that edge follows. The product may refuse that after a mistake.
func (d *drill) setRule(minimum int) {
	r := d.try(d.edge, "failover", "set", "web", "-to", strings.Join(d.followed, ","), "-min-healthy", fmt.Sprint(minimum))
	if r.Code != 0 && !d.correctMistake() {
		d.failStuck(d.edge, "cannot set the failover rule")
	}
}

// awaitCopy waits until edge has a working instance of each host in the other site.
func (d *drill) awaitCopy() {
	c := d.gateway.cluster
	err := d.eventually(func() error {
		_, body, err := d.edge.ns.get(httpAddr, "/v1/health/service/web?dc="+c.datacenter())
		if err != nil {
			return err
		}
		var instances []json.RawMessage
		if err := json.Unmarshal([]byte(body), &instances); err != nil {
			return err
		}

		for _, h := range d.members(c) {
			works := func(i json.RawMessage) bool { // ?passing would also leave out hosts with a warning
				return bytes.Contains(i, []byte(`"`+h.outside()+`"`)) && !bytes.Contains(i, []byte(`"critical"`))
			}
			if !slices.ContainsFunc(instances, works) {
				return fmt.Errorf("it has no working instance of %s at %s: %.200s", h.id, h.outside(), body)
			}
		}
		return nil
	})
	if err != nil {
		d.failStuck(d.edge, "does not follow the site %s: %v", c.datacenter(), err)
	}
}

// linkSite starts a second site, and sets the failover rule of the manual.
func (d *drill) linkSite() {
	d.foundSite(2)
	d.link("web")
	d.awaitCopy()
	d.setRule(2)
}
