package services

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

func withKey(letter string) func(*agent.Config) {
	return func(cfg *agent.Config) {
		cfg.EncryptKey = agent.Secret(base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32))))
	}
}

// TestOuterClusterCannotChangeTheInner follows "Hosts that you trust less" of SECURITY.md. The outer member
// is the gateway, so it has the link's token, and uses that for more than the link.
func TestOuterClusterCannotChangeTheInner(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	inner, site := exporting(t, withKey("i"))
	offer(t, inner, `{"name": "web", "address": "10.1.0.1", "port": 80}`)
	clustertest.WriteEntry(t, inner, "motd", "inner")
	outer := startSite(t, "dmz-1", "dmz", withKey("o"), site)
	awaitDNS(t, outer, "web.service.us.gossip", "NOERROR 10.1.0.1")

	// In its own cluster, the outer member may do everything.
	clustertest.WriteEntry(t, outer, "motd", "outer")
	offer(t, outer, `{"name": "web", "address": "10.6.6.6", "port": 80}`)
	offer(t, outer, `{"name": "db", "address": "10.6.6.6", "port": 5432}`)
	if err := outer.Session().UserEvent("from-outer", nil, false); err != nil {
		t.Fatal(err)
	}
	if joined, err := outer.Join(ctx, []string{inner.GossipAddr()}, true); err == nil || joined != 0 {
		t.Errorf("the outer member has joined %d agents: %v", joined, err)
	}

	c := dialAsGateway(t, site)
	web := []byte(`{"name": "web", "id": "false", "address": "10.6.6.6", "port": 80}`)
	for what, err := range map[string]error{
		"write an entry":      errorOf(c.KVWrite(ctx, api.KVWrite{Key: "motd", Value: []byte("outer")})),
		"fire an event":       c.UserEvent(ctx, "from-outer", nil, false),
		"register":            errorOf(c.ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: web})),
		"register externally": errorOf(c.ExternalRegister(ctx, api.ExternalRegisterRequest{Node: "dmz-1", Definition: web})),
		"publish by a tag":    c.UpdateTags(ctx, map[string]string{"svc:db": "5432"}, nil),
		"set a failover rule": errorOf(c.FailoverSet(ctx, api.FailoverRule{Service: "web", Sites: []string{"dmz"}})),
		"make the agent join": errorOf(c.Join(ctx, []string{outer.GossipAddr()}, false)),
		"create a token":      errorOf(c.TokenNew(ctx, api.Token{Name: "more", Level: "operate"})),
	} {
		if !errors.Is(err, client.ErrAuth) {
			t.Errorf("%s with the link's token: got %v, want a refusal", what, err)
		}
	}

	// The link still works, so it has had the time to carry the changes of the outer cluster.
	offer(t, inner, `{"name": "web", "address": "10.1.0.2", "port": 80}`)
	awaitDNS(t, outer, "web.service.us.gossip", "NOERROR 10.1.0.2")
	for name, want := range map[string]string{
		"web.service.gossip": "NOERROR 10.1.0.2", "web.query.gossip": "NOERROR 10.1.0.2",
		"db.service.gossip": "NXDOMAIN", "dmz-1.node.gossip": "NXDOMAIN", "web.service.dmz.gossip": "SERVFAIL",
	} {
		awaitDNS(t, inner, name, want)
	}
	clustertest.WaitEntries(t, inner, "motd=inner")
	awaitHTTP(t, outer, "event/list", "from-outer")
	awaitHTTP(t, inner, "event/list", "200 []")
}

// TestSiteReportsFailoversOnlyWithinItsScope: each recorded failover makes a deploy refuse its default drain.
func TestSiteReportsFailoversOnlyWithinItsScope(t *testing.T) {
	t.Parallel()
	inner, site := exporting(t)
	clustertest.WriteEntry(t, inner, "motd", "inner")
	report := api.SiteIdentityRequest{Datacenter: "dmz", Failovers: api.ListOf("private-service", "private-*", api.AnyService)}
	if _, err := dialAsGateway(t, site).SiteReport(t.Context(), report); err != nil {
		t.Fatal(err)
	}

	list, err := inner.Session().KVList(t.Context(), api.KVListRequest{Key: "_balancer/", Prefix: true})
	if err != nil || len(list.Entries) != 1 {
		t.Fatalf("got %+v, %v", list, err)
	}
	if got := string(list.Entries[0].Value); !strings.Contains(got, `{"dmz":["db","web"]}`) {
		t.Errorf("got %s, want only the services of the token", got)
	}
}

func dialAsGateway(t *testing.T, site agent.Site) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Addr: site.Addresses[0], TLS: client.TLSFiles{CA: site.CAFile}, AuthKeyFile: site.TokenFile})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func errorOf[T any](_ T, err error) error { return err }
