package agentstatus_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

func TestReadiness(t *testing.T) {
	t.Parallel()
	type section = map[string]string
	serf := section{"members": "1"}
	yes := section{"ready": "true", "synced": "true"}
	for name, tt := range map[string]struct {
		stats         api.Stats
		ready, synced bool
	}{
		"Serf":             {api.Stats{"serf": serf}, true, true},
		"ready":            {api.Stats{"serf": serf, "gossip": {}, "view": yes}, true, true},
		"joining":          {api.Stats{"serf": serf, "view": {"ready": "false", "synced": "false"}}, false, false},
		"isolated":         {api.Stats{"serf": serf, "view": {"ready": "false", "synced": "true"}}, false, true},
		"a wait":           {api.Stats{"serf": serf, "view": yes, "waits": {"hang": "blocked"}}, false, true},
		"no answer":        {nil, false, false},
		"renamed keys":     {api.Stats{"serf": serf, "view": {"is_ready": "true", "is_synced": "true"}}, false, false},
		"renamed section":  {api.Stats{"serf": serf, "gossip": {}, "state": yes}, false, false},
		"renamed sections": {api.Stats{"serf": serf, "own": {}, "state": yes, "kv": {}}, false, false},
	} {
		if s := agentstatus.Parse(tt.stats); s.Ready != tt.ready || s.Synced != tt.synced {
			t.Errorf("%s: ready %t, synced %t; want %t, %t", name, s.Ready, s.Synced, tt.ready, tt.synced)
		}
	}
}

// The keys are those of 0.10.0, apart from client_level.
func TestParse(t *testing.T) {
	t.Parallel()
	stats := api.Stats{
		"agent": {"name": "web-1"},
		"tags":  {"role": "web"},
		"serf":  {"members": "6", "failed": "3", "left": "2", "encrypted": "true"},
		"gossip": {
			"version": "0.10.0", "cluster": "prod", "datacenter": "dc1", "watch": "1", "external": "1",
			"alone": "false", "client_level": "discover",
		},
		"view":  {"ready": "false", "synced": "true", "isolated": "true", "evidence": "silence", "last_contact": "1m30s ago"},
		"waits": {"contact": "silence"},
		"scope": {"services": "web"},
		"kv":    {"store_id": "s1", "digest": "0a", "entries": "4", "size": "50", "limit": "600"},
		"dns":   {"addr": "127.0.0.1:8600", "zone": "gossip.", "waiting_for": "10.0.0.1:53"},
	}
	want := agentstatus.Status{
		Name: "web-1", Tags: stats["tags"], Encrypted: true,
		Members: agentstatus.Members{Total: 6, Failed: 3, Left: 2},
		Synced:  true, Waits: stats["waits"],
		Gossip: true, Version: "0.10.0", Cluster: "prod", Datacenter: "dc1", SupportsWatch: true, SupportsExternal: true,
		Isolated: true, Evidence: "silence", SinceContact: 90 * time.Second,
		Scope: stats["scope"], DiscoverOnly: true,
		Store: agentstatus.Store{ID: "s1", Digest: "0a", Entries: 4, Size: 50, Limit: 600},
		DNS:   agentstatus.DNS{Addr: "127.0.0.1:8600", Zone: "gossip.", WaitingFor: "10.0.0.1:53"},
		Raw:   stats,
	}
	if got := agentstatus.Parse(stats); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// The agent writes the keys in several packages. A key that is renamed there fails here.
func TestStatusOfARealAgent(t *testing.T) {
	t.Parallel()
	a := agenttest.Cluster(t, "web", 1, func(_ int, cfg *agent.Config) { cfg.DNSAddr = "127.0.0.1:0" })[0]
	cl, err := client.Dial(t.Context(), client.Config{Addr: a.RPCAddr()})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	s, err := agentstatus.Read(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	for field, ok := range map[string]bool{
		"Name": s.Name == "web-1", "Members": s.Members.Total == 1, "Datacenter": s.Datacenter != "",
		"Ready": s.Ready, "Synced": s.Synced, "Alone": s.Alone, "Gossip": s.Gossip,
		"SupportsWatch": s.SupportsWatch, "SupportsExternal": s.SupportsExternal,
		"Store": s.Store.Limit > 0 && s.Store.Digest != "", "DNS": s.DNS.Addr != "" && s.DNS.Zone != "",
	} {
		if !ok {
			t.Errorf("%s is wrong in %+v", field, s)
		}
	}

	// These values are empty or false here, so only the keys can be checked.
	for section, keys := range map[string][]string{
		"serf":   {"encrypted", "failed", "left"},
		"gossip": {"version", "cluster", "alone"},
		"view":   {"isolated", "evidence", "last_contact"},
		"kv":     {"store_id", "entries", "size"},
	} {
		for _, key := range keys {
			if _, ok := s.Raw[section][key]; !ok {
				t.Errorf("the section %s lacks the key %s", section, key)
			}
		}
	}
}
