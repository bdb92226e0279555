package services

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// startSite starts an agent of a datacenter with all readers. It is a gateway to the given sites.
func startSite(t *testing.T, name, datacenter string, change func(*agent.Config), sites ...agent.Site) *node.Agent {
	t.Helper()
	return nodetest.Start(t, name, func(cfg *agent.Config) {
		withAllReaders(0, cfg)
		if cfg.Datacenter, cfg.Sites = datacenter, sites; change != nil {
			change(cfg)
		}
	})
}

func siteAt(name string, agents ...*node.Agent) agent.Site {
	site := agent.Site{Name: name}
	for _, a := range agents {
		site.Addresses = append(site.Addresses, a.RPCAddr())
	}
	return site
}

func joining(seed *node.Agent) func(*agent.Config) {
	return func(cfg *agent.Config) { cfg.StartJoin = []string{seed.GossipAddr()} }
}

func offer(t *testing.T, a *node.Agent, definition string) {
	t.Helper()
	if _, err := a.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
		t.Fatal(err)
	}
}

// dig returns the code, a mark for stale answers, and the sorted data of the records.
func dig(t *testing.T, a *node.Agent, name, qtype string) string {
	t.Helper()
	answer, err := dnsclient.Lookup(t.Context(), a.DNSAddr(), name, qtype)
	if err != nil {
		return err.Error()
	}
	words := []string{}
	for _, r := range answer.Records {
		words = append(words, r.Data)
	}
	if slices.Sort(words); len(words) > 0 && answer.Reason != "" {
		words = append(words, "stale")
	}
	return strings.Join(append([]string{answer.Rcode}, words...), " ")
}

func awaitText(t *testing.T, read func() string, parts ...string) {
	t.Helper()
	var got string
	agenttest.Poll(t, strings.Join(parts, ", "), func() bool {
		got = read()
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got+"\n", part) })
	}, func() string { return got })
}

func awaitDNS(t *testing.T, a *node.Agent, name, want string) {
	t.Helper()
	awaitText(t, func() string { return name + " " + dig(t, a, name, "A") }, name+" "+want+"\n")
}

func awaitHTTP(t *testing.T, a *node.Agent, path string, parts ...string) {
	t.Helper()
	awaitText(t, func() string { return clustertest.AskConsul(t, a, "GET "+path, "") }, parts...)
}

func awaitSites(t *testing.T, a *node.Agent, parts ...string) {
	t.Helper()
	c := nodetest.Dial(t, a)
	awaitText(t, func() string {
		resp, err := c.Sites(t.Context())
		return fmt.Sprintf("%+v %v", resp, err)
	}, parts...)
}

func setRule(t *testing.T, a *node.Agent, rule api.FailoverRule) {
	t.Helper()
	c := nodetest.Dial(t, a)
	awaitText(t, func() string { // until the agent has the entries of its cluster
		_, err := c.FailoverSet(t.Context(), rule)
		return fmt.Sprint(err)
	}, "<nil>")
}

// exporting returns an agent with TLS and a token for the services web and db, and its site.
func exporting(t *testing.T, changes ...func(*agent.Config)) (*node.Agent, agent.Site) {
	t.Helper()
	cert, key, _ := certificate.Files(t)
	tokens, tokenFile := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "token")
	secret, err := access.AddToken(tokens, access.Token{Name: "eu", Level: access.Read, Scope: &access.Scope{Services: []string{"web", "db"}}})
	if err != nil || os.WriteFile(tokenFile, []byte(secret+"\n"), 0o600) != nil {
		t.Fatal(err)
	}
	a := startSite(t, "us-1", "us", func(cfg *agent.Config) {
		cfg.RPCTLSAddr, cfg.TLSCert, cfg.TLSKey, cfg.TokensFile, cfg.DefaultLevel = "127.0.0.1:0", cert, key, tokens, "operate"
		cfg.Tags = map[string]string{"rack": "r1", "svc:private-tag": "1"}
		for _, change := range changes {
			change(cfg)
		}
	})
	return a, agent.Site{Name: "us", Addresses: []string{"tls://" + a.RPCTLSAddr()}, CAFile: cert, TokenFile: tokenFile}
}

// TestSiteInAllReaders: an agent that is no gateway answers about another site, which has given
// nothing but the services of the token.
func TestSiteInAllReaders(t *testing.T) {
	t.Parallel()
	us, site := exporting(t)
	offer(t, us, `{"name": "web", "address": "10.1.0.1", "port": 80, "tags": ["v1"], "tagged_addresses": {"wan": {"address": "192.0.2.1", "port": 8080}},
		"check": {"id": "c", "ttl": "1h", "status": "passing"}}`)
	offer(t, us, `{"name": "db", "address": "web.service.gossip", "port": 5432}`)
	offer(t, us, `{"name": "private-service", "port": 1}`)
	clustertest.WriteEntry(t, us, "private-key", "private-value")
	gateway := startSite(t, "eu-1", "eu", nil, site)
	eu := startSite(t, "eu-2", "eu", joining(gateway))
	offer(t, eu, `{"name": "web", "address": "10.2.0.1", "port": 80}`)

	for name, want := range map[string]string{
		"web.service.us.gossip": "NOERROR 192.0.2.1", "v1.web.service.us.gossip": "NOERROR 192.0.2.1", "us-1.node.us.gossip": "NOERROR 127.0.0.1",
		"web.service.us.consul": "NOERROR 192.0.2.1", "db.service.us.gossip": "NOERROR 192.0.2.1", "web.query.us.gossip": "NOERROR 192.0.2.1",
		"web.service.gossip": "NOERROR 10.2.0.1", "web.service.eu.gossip": "NOERROR 10.2.0.1", "web.query.gossip": "NOERROR 10.2.0.1",
		"db.service.gossip": "NXDOMAIN", "private-service.service.us.gossip": "SERVFAIL", "web.service.ap.gossip": "SERVFAIL",
		"_private-service._tcp.service.us.gossip": "SERVFAIL", "v2.web.service.us.gossip": "NXDOMAIN",
	} {
		awaitDNS(t, eu, name, want)
	}
	awaitText(t, func() string { return dig(t, eu, "_web._tcp.service.us.gossip", "SRV") }, " 8080 c0000201.addr.us.gossip.")
	awaitDNS(t, eu, "c0000201.addr.us.gossip", "NOERROR 192.0.2.1")
	awaitHTTP(t, eu, "health/service/web?dc=us&passing", "200 ", `"Datacenter":"us"`, `"Address":"192.0.2.1"`, `"CheckID":"c"`, `"rack":"r1"`)
	for _, path := range []string{"health/service/private-service", "catalog/service/private-service", "query/private-service/execute"} {
		awaitHTTP(t, eu, path+"?dc=us", `403 the service "private-service" is not exported by the site us`)
	}
	for name, refused := range map[string]bool{"private-service": true, "WEB": false, "*": false} {
		if err := nodetest.Dial(t, eu).CheckSite(t.Context(), "us", name); (err != nil) != refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
	awaitHTTP(t, eu, "catalog/datacenters", `200 ["eu","us"]`)
	awaitHTTP(t, eu, "catalog/services?dc=us", `200 {"db":[],"web":["v1"]}`)
	awaitHTTP(t, eu, "agent/self?dc=us", `"Datacenter":"eu"`)
	awaitHTTP(t, eu, "catalog/services?dc=ap", "500 No path to datacenter")
	awaitHTTP(t, eu, "/metrics", `gossip_site_up{site="us"} 1`, `gossip_site_instances{site="us"} 2`)
	for _, request := range []string{"GET kv/private-key?dc=us", "PUT kv/a?dc=us", "PUT event/fire/x?dc=us", "GET event/list?dc=us"} {
		if got := clustertest.AskConsul(t, eu, request, ""); !strings.HasPrefix(got, "400 sites share only their services") {
			t.Errorf("%s: %s", request, got)
		}
	}
	c := nodetest.Dial(t, eu)
	nodes, confidence, err := c.SiteNodes(t.Context(), "us")
	if err != nil || confidence.Distrust() != "" || len(nodes) != 1 || len(nodes[0].Registered) != 2 {
		t.Errorf("nodes of us: %+v, %+v, %v", nodes, confidence, err)
	}
	if _, _, err := c.SiteNodes(t.Context(), "ap"); err == nil || !strings.Contains(err.Error(), "no site") {
		t.Errorf("nodes of ap: %v", err)
	}
	if local, _, _ := c.Nodes(t.Context()); len(local) != 2 {
		t.Errorf("local nodes: %+v", local)
	}
	for _, prefix := range []string{"", "_"} {
		list, err := eu.Session().KVList(t.Context(), api.KVListRequest{Key: prefix, Prefix: true})
		for _, e := range list.Entries {
			if strings.Contains(e.Key+string(e.Value), "private") {
				t.Errorf("%s = %s has crossed the link", e.Key, e.Value)
			}
		}
		if err != nil || prefix == "_" && len(list.Entries) < 4 {
			t.Errorf("%d entries, %v", len(list.Entries), err)
		}
	}

	if _, err := us.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "c", Status: service.Critical, Output: "broken"}); err != nil {
		t.Fatal(err)
	}
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR")
	awaitHTTP(t, eu, "health/checks/web?dc=us", `"Status":"critical"`, `"Output":"broken"`)
}

// balanced returns the addresses that get traffic in a watch, and then its backups.
func balanced(w *client.Watcher) string {
	view, _ := w.Watch()
	by := map[service.Traffic][]string{}
	for _, d := range service.Select(api.Candidates(view.Members, service.Selector{Name: "web", FoldCase: true})) {
		by[d.Traffic] = append(by[d.Traffic], d.Node.Name)
	}
	return fmt.Sprint(by[service.TrafficActive], by[service.TrafficBackup])
}

// TestFailoverInAllReaders: one rule for DNS, prepared queries and load balancers.
func TestFailoverInAllReaders(t *testing.T) {
	t.Parallel()
	us, ap := startSite(t, "a", "us", nil), startSite(t, "a", "ap", nil)
	short := siteAt("ap", ap)
	short.StaleLimit = time.Second
	eu := startSite(t, "a", "eu", nil, siteAt("us", us), short)
	for i, a := range []*node.Agent{eu, us, ap} {
		offer(t, a, fmt.Sprintf(`{"name": "web", "address": "10.%d.0.1", "port": 80, "check": {"id": "c", "ttl": "1h", "status": "passing"}}`, i))
	}
	setRule(t, eu, api.FailoverRule{Service: "*", Sites: []string{"eu", "us", "ap"}})
	w := client.NewWatcher(client.WatcherConfig{Client: client.Config{Addr: eu.RPCAddr()}, External: true, Failover: []string{"web"}})
	go func() { _ = w.Run(t.Context()) }()
	await := func(addr, site, balancer string) {
		t.Helper()
		awaitDNS(t, eu, "web.query.gossip", "NOERROR "+addr)
		awaitDNS(t, eu, "web.query.consul", "NOERROR "+addr)
		awaitHTTP(t, eu, "query/web/execute", `"Address":"`+addr, `"DNS":{"TTL":""},"Datacenter":"`+site)
		awaitText(t, func() string { return balanced(w) }, balancer)
	}
	check := func(status service.Status) {
		t.Helper()
		if _, err := eu.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "c", Status: status}); err != nil {
			t.Fatal(err)
		}
	}
	await("10.0.0.1", "eu", "[a] [a@us]")
	check(service.Critical)
	await("10.1.0.1", "us", "[a@us] [a@ap]")
	awaitDNS(t, eu, "web.service.gossip", "NOERROR")
	awaitText(t, func() string { return dig(t, eu, "_web._tcp.query.gossip", "SRV") }, "80 0a010001.addr.us.gossip.")

	nodetest.Stop(t, us)
	await("10.2.0.1", "ap", "[a@ap] []")
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.1 stale")
	awaitDNS(t, eu, "other.service.us.gossip", "SERVFAIL")
	awaitHTTP(t, eu, "health/service/web?dc=us", "200 ", "10.1.0.1")
	awaitHTTP(t, eu, "health/service/web?dc=us&consistent", "500 the site us is unreachable: gateway a: ", "connection refused")
	awaitHTTP(t, eu, "health/service/web?dc=us&max_stale=1ms", "500 the site us is unreachable")
	awaitHTTP(t, eu, "health/service/web?dc=us&max_stale=1h", "200 ", "10.1.0.1")
	awaitHTTP(t, eu, "health/service/other?dc=us", "500 the site us is unreachable")

	setRule(t, eu, api.FailoverRule{Service: "web", Sites: []string{"ap"}, ReturnAfter: api.Duration(time.Hour)})
	check(service.Passing)
	await("10.2.0.1", "ap", "[a@ap] [a]")
	setRule(t, eu, api.FailoverRule{Service: "web", Sites: []string{"ap"}})
	await("10.0.0.1", "eu", "[a] [a@ap]")

	check(service.Critical)
	nodetest.Stop(t, ap)
	awaitDNS(t, eu, "web.service.ap.gossip", "SERVFAIL")
	awaitDNS(t, eu, "web.query.gossip", "SERVFAIL")
	awaitHTTP(t, eu, "query/web/execute", "500 only sites that are unreachable")
	awaitHTTP(t, eu, "catalog/services?dc=ap", "500 the site ap is unreachable")
}

// TestMistakesOfLinks: the list of sites and the doctor name each cause.
func TestMistakesOfLinks(t *testing.T) {
	t.Parallel()
	_, good := exporting(t)
	wrongToken := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(wrongToken, []byte("wrong"), 0o600); err != nil {
		t.Fatal(err)
	}
	otherCA, _, _ := certificate.Files(t)
	for want, change := range map[string]func(*agent.Site){
		"token is missing or was refused":   func(s *agent.Site) { s.TokenFile = wrongToken },
		"cannot read token_file":            func(s *agent.Site) { s.TokenFile += "-missing" },
		"certificate is not accepted":       func(s *agent.Site) { s.CAFile = otherCA },
		`has the datacenter "us", not "ap"`: func(s *agent.Site) { s.Name = "ap" },
	} {
		site := good
		change(&site)
		eu := startSite(t, "eu-1", "eu", nil, site)
		awaitSites(t, eu, "State:down", want)
		awaitDNS(t, eu, "web.service."+site.Name+".gossip", "SERVFAIL")
		setRule(t, eu, api.FailoverRule{Service: "*"})
		setRule(t, eu, api.FailoverRule{Service: "local", Sites: []string{"eu"}})
		awaitDNS(t, eu, "web.query.gossip", "SERVFAIL")
		awaitDNS(t, eu, "local.query.gossip", "NXDOMAIN")
		awaitHTTP(t, eu, "query/web/execute", "500 only sites")
		report, err := eu.Session().Doctor(t.Context(), api.DoctorRequest{})
		if text, _ := json.Marshal(report.Verdict); err != nil || report.Healthy || !strings.Contains(strings.Join(report.Verdict, "\n"), want) {
			t.Errorf("doctor: %s, %v; want %s", text, err, want)
		}
	}
}

// TestTwoSitesWithOneName: the second one is reported, and never replaces the copy.
func TestTwoSitesWithOneName(t *testing.T) {
	t.Parallel()
	first, second := startSite(t, "x", "us", nil), startSite(t, "y", "us", nil)
	offer(t, first, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	offer(t, second, `{"name": "web", "address": "10.9.0.1", "port": 80}`)
	a := startSite(t, "eu-1", "eu", nil, siteAt("us", first))
	awaitDNS(t, a, "web.service.us.gossip", "NOERROR 10.1.0.1")
	b := startSite(t, "eu-2", "eu", joining(a), siteAt("us", second))
	awaitSites(t, a, "State:up", "two sites have the name us")
	wrong := startSite(t, "eu-3", "dc1", joining(a))
	if report, err := wrong.Session().Doctor(t.Context(), api.DoctorRequest{Node: "eu-1"}); !strings.Contains(fmt.Sprint(report), `the datacenter "eu", and this agent "dc1"`) {
		t.Errorf("a member with another datacenter: %+v, %v", report, err)
	}
	nodetest.Stop(t, first)
	awaitDNS(t, b, "web.service.us.gossip", "NOERROR 10.1.0.1 stale")
}

// TestSitesAreReloaded: the last gateway that drops a site deletes its copy.
func TestSitesAreReloaded(t *testing.T) {
	t.Parallel()
	us := startSite(t, "us-1", "us", nil)
	offer(t, us, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	a := startSite(t, "eu-1", "eu", nil)
	b := startSite(t, "eu-2", "eu", joining(a), siteAt("us", us))
	reloadSites(t, a, siteAt("us", us))
	awaitSites(t, a, "State:up", "Node:eu-1 Connected:true", "Node:eu-2 Connected:true")
	c := nodetest.Dial(t, a)
	if err := c.SiteForget(t.Context(), "us"); err == nil || !strings.Contains(err.Error(), "still follows") {
		t.Errorf("forget a site with gateways: %v", err)
	}
	reloadSites(t, b)
	offer(t, us, `{"name": "web", "address": "10.1.0.2", "port": 80}`)
	awaitDNS(t, b, "web.service.us.gossip", "NOERROR 10.1.0.2")
	reloadSites(t, a)
	awaitDNS(t, b, "web.service.us.gossip", "SERVFAIL")
	awaitText(t, func() string {
		list, err := b.Session().KVList(t.Context(), api.KVListRequest{Key: "_site/", Prefix: true})
		return fmt.Sprint(list.Entries, err)
	}, "[] <nil>")

	reloadSites(t, b, siteAt("us", us))
	awaitDNS(t, a, "web.service.us.gossip", "NOERROR 10.1.0.2")
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodetest.Stop(t, b)
	awaitText(t, func() string { return fmt.Sprint(c.SiteForget(t.Context(), "us")) }, "<nil>")
	awaitDNS(t, a, "web.service.us.gossip", "SERVFAIL")
}

// TestSiteAboveItsLimit: the last copy stays, the limit is reported, and a higher one applies at a reload.
func TestSiteAboveItsLimit(t *testing.T) {
	t.Parallel()
	us := startSite(t, "us-1", "us", nil)
	offer(t, us, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	site := siteAt("us", us)
	site.MaxSize = 1
	eu := startSite(t, "eu-1", "eu", nil, site)
	offer(t, eu, `{"name": "web", "address": "10.2.0.1", "port": 80}`)
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.1")
	c := nodetest.Dial(t, us)
	for i := range 150 {
		definition := fmt.Sprintf(`{"name": "large", "address": "10.1.1.1", "tags": [%s"t"]}`, strings.Repeat(`"`+strings.Repeat("t", 60)+`",`, 120))
		if _, err := c.ExternalRegister(t.Context(), api.ExternalRegisterRequest{Node: fmt.Sprint("x", i), Definition: []byte(definition)}); err != nil {
			t.Fatal(err)
		}
	}
	awaitSites(t, eu, "State:stale", "exceed max_size (1 MiB)")
	awaitDNS(t, eu, "web.service.us.gossip", "NOERROR 10.1.0.1 stale")
	awaitDNS(t, eu, "web.service.gossip", "NOERROR 10.2.0.1")
	if size, _ := strconv.Atoi(eu.Stats()["kv"]["sites_size"]); size == 0 || size > 1<<20+4096 {
		t.Errorf("the store has %d bytes of sites", size)
	}
	cfg := agenttest.Config("eu-1")
	site.MaxSize = 2
	cfg.Datacenter, cfg.Sites = "eu", []agent.Site{site}
	if _, err := eu.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	awaitSites(t, eu, "State:up", "Instances:151")
}

// TestTokenOfASiteIsReplaced: a reload applies it, and gateways with different scopes are reported.
func TestTokenOfASiteIsReplaced(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	secrets := map[string]string{}
	for _, name := range []string{"web", "db"} {
		secret, err := access.AddToken(tokens, access.Token{Name: name, Level: access.Read, Scope: &access.Scope{Services: []string{name}}})
		if secrets[name] = secret; err != nil {
			t.Fatal(err)
		}
	}
	us := startSite(t, "us-1", "us", func(cfg *agent.Config) { cfg.TokensFile = tokens })
	offer(t, us, `{"name": "db", "address": "10.1.0.1"}`)
	dir := t.TempDir()
	withToken := func(file, token string) agent.Site {
		site := siteAt("us", us)
		site.TokenFile = filepath.Join(dir, file)
		if err := os.WriteFile(site.TokenFile, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		return site
	}
	a := startSite(t, "eu-1", "eu", nil, withToken("a", secrets["web"]))
	awaitDNS(t, a, "db.service.us.gossip", "SERVFAIL")
	startSite(t, "eu-2", "eu", joining(a), withToken("b", secrets["db"]))
	awaitSites(t, a, "State:up", "the token allows other services than that of gateway")
	cfg := agenttest.Config("eu-1")
	cfg.Datacenter, cfg.Sites = "eu", []agent.Site{withToken("a", "")}
	if _, err := a.Reload(cfg); err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("reload with an empty token: %v", err)
	}
	withToken("a", secrets["db"])
	if _, err := a.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	awaitDNS(t, a, "db.service.us.gossip", "NOERROR 10.1.0.1")
	awaitSites(t, a, "Problems:[]} {Node:eu-2", "Problems:[]}]")
}

// TestFailoverOfRoles: a load balancer that asks for web also gets the priority of the tag role=WEB.
func TestFailoverOfRoles(t *testing.T) {
	t.Parallel()
	role := func(cfg *agent.Config) { cfg.Tags = map[string]string{"role": "WEB", "port": "80"} }
	eu := startSite(t, "a", "eu", role, siteAt("us", startSite(t, "a", "us", role)))
	setRule(t, eu, api.FailoverRule{Service: "web"})
	web := []string{"web"}
	w := client.NewWatcher(client.WatcherConfig{Client: client.Config{Addr: eu.RPCAddr()}, External: true, Services: web, Failover: web})
	go func() { _ = w.Run(t.Context()) }()
	awaitText(t, func() string { return balanced(w) }, "[a] [a@us]")
}
