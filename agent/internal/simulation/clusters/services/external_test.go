package services

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/dns/mirror"
	"github.com/gossip/gossip/agent/internal/entries/export"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

func withAllReaders(_ int, cfg *agent.Config) {
	cfg.DNSAddr, cfg.HTTPAddr, cfg.DNS.AltZones = "127.0.0.1:0", "127.0.0.1:0", []string{"consul."}
}

func mustPut(t *testing.T, a *node.Agent, path, body string) {
	t.Helper()
	var got string
	agenttest.Poll(t, path, func() bool { // until the agent has the entries of its cluster
		got = clustertest.AskConsul(t, a, "PUT catalog/"+path, body)
		return !strings.HasPrefix(got, "500")
	}, func() string { return got })
	if got != "200 true" {
		t.Fatalf("%s %s: %s", path, body, got)
	}
}

func active(members []api.Member) (names []string) {
	for _, d := range service.Select(api.Candidates(members, service.Selector{Name: "db"})) {
		if d.Traffic == service.TrafficActive {
			names = append(names, d.Node.Name)
		}
	}
	return names
}

// awaitReaders waits until all readers of an agent send the traffic of db to these of x1 and x2.
func awaitReaders(t *testing.T, a *node.Agent, w *client.Watcher, want ...string) {
	t.Helper()
	c, state := nodetest.Dial(t, a), ""
	agenttest.Poll(t, fmt.Sprint("traffic to ", want), func() bool {
		nodes, _, _ := c.Nodes(t.Context()) // an error gives none
		watched, _ := w.Watch()
		health, page := clustertest.AskConsul(t, a, "GET health/service/db?passing", ""), clustertest.AskConsul(t, a, "GET gossip/view", "")
		metrics := clustertest.AskConsul(t, a, "GET /metrics", "")
		addrs := strings.Join(want, " ")
		addrs = strings.ReplaceAll(addrs, "x", "10.0.0.")
		readers := map[string]bool{
			"DNS":   lookUp(t, a, "db.service.gossip.") == addrs && lookUp(t, a, "db.service.consul.") == addrs,
			"RPC":   slices.Equal(active(nodes), want),
			"watch": slices.Equal(active(watched.Members), want),
			"HTTP":  strings.Count(health, `"Service":"db"`) == len(want) && !strings.Contains(health, "serfHealth"),
			"page":  strings.Count(page, `"traffic":"active"`) == len(want),
			"metrics": len(want) == 0 ||
				strings.Contains(metrics, fmt.Sprintf(`gossip_service_traffic{service="db",state="serving",traffic="active"} %d`, len(want))),
		}
		state = fmt.Sprint(readers, health, page)
		return !strings.Contains(fmt.Sprint(readers), "false")
	}, func() string { return state })
}

func watchNodes(t *testing.T, a *node.Agent, external bool) *client.Watcher {
	w := client.NewWatcher(client.WatcherConfig{Client: client.Config{Addr: a.RPCAddr()}, External: external})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = w.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return w
}

// TestExternalServices: all readers follow them, also when the agent that registered them is gone.
func TestExternalServices(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "extern", 2, withAllReaders)
	a, b := agents[0], agents[1]
	w, plain, c := watchNodes(t, b, true), watchNodes(t, b, false), nodetest.Dial(t, b)
	mustPut(t, a, "register", `{"Node": "x1", "Address": "10.0.0.1", "NodeMeta": {"role": "primary"}, "Service": {"Service": "db", "Port": 5432},
		"Check": {"Name": "c", "ServiceID": "db", "Status": "passing", "Definition": {"TCP": "x:1", "Interval": 1000000000}}}`)
	second := api.ExternalRegisterRequest{Node: "x2", Definition: []byte(`{"name": "db", "address": "10.0.0.2", "port": 5432}`)}
	if _, err := nodetest.Dial(t, a).ExternalRegister(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	awaitReaders(t, b, w, "x1", "x2")
	members, err := c.Members(t.Context())
	if watched, _ := plain.Watch(); err != nil || len(members) != 2 || len(active(watched.Members)) > 0 {
		t.Errorf("clients that ask for members got %v and %v, %v", members, watched.Members, err)
	}
	gone := a.View().Load().Local
	if got := clustertest.AskConsul(t, b, "PUT catalog/register", `{"Node": "`+strings.ToUpper(gone)+`", "Address": "10.0.0.3"}`); !strings.Contains(got, "400 ") {
		t.Errorf("with the name of a member: %s", got)
	}
	if err := a.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodetest.Stop(t, a)
	if err := c.ForceLeave(t.Context(), gone, true); err != nil {
		t.Fatal(err)
	}
	awaitReaders(t, b, w, "x1", "x2")
	mustPut(t, b, "register", `{"Node": "x1", "SkipNodeUpdate": true, "Checks": [{"CheckID": "disk"}]}`)
	awaitReaders(t, b, w, "x2")
	for request, want := range map[string]string{
		"GET catalog/node/x1":           `"Meta":{"role":"primary"}`,
		"GET catalog/services":          `200 {"db":[]}`,
		"GET health/state/critical":     `"Node":"x1","CheckID":"disk"`,
		"GET kv/?keys":                  "200 []",
		"DELETE kv/?recurse":            "200 true",
		"PUT kv/_external/x1/node":      "not a valid entry",
		"GET gossip/targets?service=db": "10.0.0.1:5432",
	} {
		if got := clustertest.AskConsul(t, b, request, ""); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}

	var backup bytes.Buffer
	for page, err := range c.KVExport(t.Context(), "", false) {
		if err != nil || export.Write(&backup, slices.Values(page)) != nil {
			t.Fatal(err)
		}
	}
	mustPut(t, b, "deregister", `{"Node": "x1"}`)
	mustPut(t, b, "deregister", `{"Node": "x2", "ServiceID": "db"}`)
	awaitReaders(t, b, w)
	if watched, _ := w.Watch(); !slices.ContainsFunc(watched.Members, func(m api.Member) bool { return m.Name == "x2" && m.Status == api.StatusLeft }) {
		t.Errorf("a deregistered node has not left: %v", watched.Members)
	}
	if got := clustertest.AskConsul(t, b, "GET catalog/node/x1", ""); got != "200 null" {
		t.Errorf("a deregistered node: %s", got)
	}

	dir := t.TempDir()
	start := func() *node.Agent {
		return nodetest.Start(t, "restored", func(cfg *agent.Config) { withAllReaders(0, cfg); cfg.DataDir = dir })
	}
	restored := start()
	entries, err := export.Parse(backup.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if _, err := nodetest.Dial(t, restored).KVWrite(t.Context(), api.KVWrite{Key: e.Key, Value: e.Value}); err != nil {
			t.Fatal(err)
		}
	}
	nodetest.Stop(t, restored)
	restored = start()
	awaitReaders(t, restored, watchNodes(t, restored, true), "x2")
}

// The instance has an address of its own, so only the node has the host name.
func TestExternalNodeWithAHostNameIsAnAlias(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "alias-a", func(cfg *agent.Config) { withAllReaders(0, cfg) })
	mustPut(t, a, "register", `{"Node": "rds", "Address": "db.example.com", "Service": {"Service": "db", "Address": "10.0.0.9"}}`)

	// A server without an agent gets the nodes by RPC.
	settings, err := dnsbridge.Settings(agent.DefaultConfig(), "")
	if err != nil {
		t.Fatal(err)
	}
	settings.Server.Addr = "127.0.0.1:0"
	nodes, _, err := nodetest.Dial(t, a).Nodes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	copied := mirror.New(mirror.Config{})
	copied.Show(nodes)
	server, err := dnsbridge.New(settings, copied.Store())
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}

	for _, q := range [][2]string{
		{a.DNSAddr(), "rds.node.gossip"}, {a.DNSAddr(), "rds.node.consul"}, {server.Addr(), "rds.node.gossip"},
	} {
		var got dnsclient.Answer
		agenttest.Poll(t, fmt.Sprint("the alias ", q), func() bool {
			got, _ = dnsclient.Lookup(t.Context(), q[0], q[1], "A") // an error gives no records
			return len(got.Records) == 1 && got.Records[0].Type == "CNAME" && got.Records[0].Data == "db.example.com."
		}, func() string { return fmt.Sprint(got) })
	}
}
