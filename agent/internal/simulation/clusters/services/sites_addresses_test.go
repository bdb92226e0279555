package services

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/service"
)

// sharedAddress is advertised by the only agent of each of two sites, so they count as two hosts.
const sharedAddress = "192.0.2.5"

func atSharedAddress(cfg *agent.Config) { cfg.Advertise = sharedAddress }

func awaitDoctor(t *testing.T, a *node.Agent, parts ...string) {
	t.Helper()
	awaitText(t, func() string { return fmt.Sprint(a.Session().Doctor(t.Context(), api.DoctorRequest{})) }, parts...)
}

// TestWANAddressOfAHost: other sites get it for the node, and for each instance at the node's address.
func TestWANAddressOfAHost(t *testing.T) {
	t.Parallel()
	us := startSite(t, "us-1", "us", func(cfg *agent.Config) {
		cfg.Advertise, cfg.AdvertiseWAN, cfg.Tags = sharedAddress, "198.51.100.1", map[string]string{"svc:tagged": "80"}
	})
	offer(t, us, `{"name": "plain", "port": 80}`)
	offer(t, us, `{"name": "same", "address": "`+sharedAddress+`", "port": 80}`)
	offer(t, us, `{"name": "own", "address": "10.1.0.1", "port": 80}`)
	offer(t, us, `{"name": "v4", "port": 80, "tagged_addresses": {"wan_ipv4": {"address": "198.51.100.2"}, "wan_ipv6": {"address": "2001:db8::2"}}}`)
	offer(t, us, `{"name": "v6", "port": 80, "tagged_addresses": {"wan_ipv6": {"address": "2001:db8::2"}}}`)
	awaitText(t, func() string {
		return clustertest.AskConsul(t, us, "PUT catalog/register",
			`{"Node": "x", "Address": "10.1.0.2", "TaggedAddresses": {"wan_ipv4": "198.51.100.3"}, "Service": {"Service": "ext"}}`)
	}, "200 ")
	eu := startSite(t, "eu-1", "eu", atSharedAddress, siteAt("us", us))
	for name, want := range map[string]string{
		"us-1.node": "198.51.100.1", "tagged.service": "198.51.100.1", "plain.service": "198.51.100.1", "same.service": "198.51.100.1",
		"own.service": "10.1.0.1", "v4.service": "198.51.100.2", "ext.service": "198.51.100.3", "x.node": "198.51.100.3",
	} {
		awaitDNS(t, eu, name+".us.gossip", "NOERROR "+want)
	}
	awaitText(t, func() string { return dig(t, eu, "v6.service.us.gossip", "AAAA") }, "2001:db8::2")
	awaitHTTP(t, eu, "health/service/plain?dc=us&passing", `"Address":"198.51.100.1"`)
	awaitDNS(t, us, "plain.service.gossip", "NOERROR "+sharedAddress)
	awaitHTTP(t, us, "catalog/node/us-1", `"lan":"`+sharedAddress, `"wan":"198.51.100.1"`, `"wan_ipv4":"198.51.100.1"`)
}

// TestLocalAddressOfAnotherSite: no reader gets it, and it is reported.
func TestLocalAddressOfAnotherSite(t *testing.T) {
	t.Parallel()
	us, ap := startSite(t, "a", "us", atSharedAddress), startSite(t, "a", "ap", atSharedAddress)
	offer(t, us, `{"name": "web", "port": 80}`)
	resp, err := us.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(`{"name": "db", "address": "127.0.0.1"}`)})
	if err != nil || !strings.Contains(resp.Warning, "loopback") {
		t.Errorf("registration with a loopback address: %+v, %v", resp, err)
	}
	awaitDoctor(t, us, "loopback address: db on a")
	offer(t, ap, `{"name": "web", "address": "10.2.0.1", "port": 80}`)
	eu := startSite(t, "a", "eu", atSharedAddress, siteAt("us", us), siteAt("ap", ap))
	setRule(t, eu, api.FailoverRule{Service: "web", Sites: []string{"us", "ap"}})
	w := client.NewWatcher(client.WatcherConfig{Client: client.Config{Addr: eu.RPCAddr()}, External: true, Failover: []string{"web"}})
	go func() { _ = w.Run(t.Context()) }()

	awaitSites(t, eu, "Name:us State:up", sharedAddress+" is also the address of the local member a", "127.0.0.1 is a loopback address")
	awaitDNS(t, eu, "web.query.gossip", "NOERROR 10.2.0.1")
	awaitText(t, func() string { return balanced(w) }, "[a@ap] []")
	for _, name := range []string{"web.service.us.gossip", "db.service.us.gossip", "a.node.us.gossip"} {
		awaitDNS(t, eu, name, "NXDOMAIN")
	}
	awaitDNS(t, eu, "a.node.ap.gossip", "NOERROR 10.2.0.1")
	awaitHTTP(t, eu, "catalog/service/web?dc=us", "200 []")
	awaitHTTP(t, eu, "/metrics", `gossip_site_refused_instances{site="us"} 2`, `gossip_site_refused_instances{site="ap"} 0`)
	awaitDoctor(t, eu, "us has instances of db", "advertise_addr_wan", "all services of us are copied")

	cfg, allowed := agenttest.Config("a"), siteAt("us", us)
	allowed.AllowLocalAddresses = true
	cfg.Datacenter, cfg.Sites = "eu", []agent.Site{allowed}
	if _, err := eu.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	awaitDNS(t, eu, "web.query.gossip", "NOERROR "+sharedAddress)
}

// TestNodeChecksOfAnotherSite: they arrive also if they change no instance.
func TestNodeChecksOfAnotherSite(t *testing.T) {
	t.Parallel()
	us := startSite(t, "us-1", "us", nil)
	offer(t, us, `{"name": "web", "port": 80}`)
	eu := startSite(t, "eu-1", "eu", nil, siteAt("us", us))
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 127.0.0.1")
	awaitText(t, func() string {
		return clustertest.AskConsul(t, us, "PUT agent/check/register", `{"ID": "disk", "Name": "disk", "TTL": "1h", "Status": "passing"}`)
	}, "200")
	awaitHTTP(t, eu, "health/service/web?dc=us", `"CheckID":"disk","Name":"disk","Status":"passing"`)
	if _, err := us.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "disk", Status: service.Critical, Output: "full"}); err != nil {
		t.Fatal(err)
	}
	awaitHTTP(t, eu, "health/node/us-1?dc=us", `"CheckID":"disk","Name":"disk","Status":"critical"`, `"Output":"full"`)
}

// TestRebuiltSiteNeedsAnOperator: a new cluster at the old address does not replace the copy, not even
// when that is too old. One command lets all gateways follow it.
func TestRebuiltSiteNeedsAnOperator(t *testing.T) {
	t.Parallel()
	addr := loopback.Addr(t)
	at := func(cfg *agent.Config) { cfg.RPCAddr = addr }
	old := startSite(t, "old", "us", at)
	offer(t, old, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	site := siteAt("us", old)
	site.StaleLimit = time.Second
	eu := startSite(t, "eu-1", "eu", nil, site)
	startSite(t, "eu-2", "eu", joining(eu), site)
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.1")
	c := nodetest.Dial(t, eu)
	if err := c.SiteAccept(t.Context(), "us"); err == nil || !strings.Contains(err.Error(), "still follows") {
		t.Errorf("accept a site that is up: %v", err)
	}
	nodetest.Stop(t, old)
	offer(t, startSite(t, "new", "us", at), `{"name": "web", "address": "10.1.0.2", "port": 80}`)
	awaitSites(t, eu, "State:down", "does not know the members of the last copy", "gossip sites accept")
	awaitDNS(t, eu, "web.service.us.gossip", "SERVFAIL")
	if err := c.SiteAccept(t.Context(), "us"); err != nil {
		t.Fatal(err)
	}
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.2")
	awaitSites(t, eu, "State:up", "Node:eu-1 Connected:true", "Node:eu-2 Connected:true")
}
