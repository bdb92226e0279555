package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
)

// clusterResources returns the arguments of the resources that use the cluster, for agents with
// the key 0. gossip_deploy needs hosts, so TestPlansWithAndWithoutDependsOn has it.
func clusterResources(t *testing.T) map[string]string {
	return map[string]string{
		"gossip_barrier":          `"min_alive": 1`,
		"gossip_entry":            `"key": "k", "value": "v"`,
		"gossip_event":            `"name": "deploy", "wait": {"timeout": "0s"}`,
		"gossip_external_service": `"node": "rds", "name": "db", "address": "127.0.0.1"`,
		"gossip_key":              keyOf(numberedKey(1), "1"),
		"gossip_primary_key":      primaryOf(t, numberedKey(0)),
		"gossip_query":            `"name": "load", "query_timeout": "10ms", "min_responses": 0`,
	}
}

// clusterDataSources has the arguments of the data sources that read the cluster.
var clusterDataSources = map[string]string{
	"gossip_coordinates": "",
	"gossip_entries":     "",
	"gossip_keyring":     "",
	"gossip_member":      `"name": "n1"`,
	"gossip_members":     "",
	"gossip_service":     `"name": "web", "failover": true`,
	"gossip_services":    "",
}

// startWithKey starts an agent with the key 0.
func startWithKey(t *testing.T, name string, change func(*agent.Config)) *agent.Agent {
	return agenttest.Start(t, name, func(cfg *agent.Config) {
		cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0))
		change(cfg)
	})
}

// startOnlyHost starts the only host of a cluster. It is its own seed, so it is not alone. change
// may be nil.
func startOnlyHost(t *testing.T, name string, change func(*agent.Config)) *agent.Agent {
	t.Helper()
	a := agenttest.Start(t, name, func(cfg *agent.Config) {
		cfg.Bind = loopback.Addr(t)
		cfg.RetryJoin = []string{cfg.Bind}
		if change != nil {
			change(cfg)
		}
	})
	awaitSynced(t, a)
	return a
}

// startFounder starts the only host of a cluster with an invitation that has no seeds.
func startFounder(t *testing.T) *agent.Agent {
	t.Helper()
	invitation := newCore(t, "gossip_invitation", loopback.Addr(t))
	invitation.applies(toCreate, fmt.Sprintf(`"cluster": "prod", "key": %q`, numberedKey(0)))
	file := filepath.Join(t.TempDir(), "invitation")
	succeeds(t, os.WriteFile(file, []byte(flatten(t, invitation.state["this"].value)["invitation"]), 0o600))
	a := agenttest.Start(t, "n1", func(cfg *agent.Config) {
		cfg.InvitationFile = file
		cfg.DataDir = t.TempDir()
	})
	_, err := agenttest.Dial(t, a).ClusterFound(t.Context(), api.ClusterFoundRequest{})
	succeeds(t, err)
	return a
}

func awaitSynced(t *testing.T, a *agent.Agent) {
	t.Helper()
	agenttest.Poll(t, "a complete view", func() bool { return agenttest.Confidence(a).Synced }, func() string { return agenttest.Confidence(a).Evidence })
}

// seededBy makes an agent wait for a seed.
func seededBy(seed string) func(*agent.Config) {
	return func(cfg *agent.Config) {
		cfg.RetryJoin = []string{seed}
		cfg.RetryInterval = 100 * time.Millisecond
	}
}

// A new resource or data source must decide whether it uses the cluster.
func TestEachBlockIsAdmitted(t *testing.T) {
	t.Parallel()
	others := " gossip_agent gossip_cluster gossip_deploy gossip_invitation gossip_join gossip_tags "
	resources := clusterResources(t)
	for kind := range schemas(t).ResourceSchemas {
		if _, ok := resources[kind]; !ok && !strings.Contains(others, " "+kind+" ") {
			t.Errorf("clusterResources lacks %s", kind)
		}
	}
	for kind := range schemas(t).DataSourceSchemas {
		if _, ok := clusterDataSources[kind]; !ok && !strings.Contains(others, " "+kind+" ") {
			t.Errorf("clusterDataSources lacks %s", kind)
		}
	}
}

// The seed starts only after the blocks with short timeouts have failed. The others wait meanwhile.
func TestBlocksWaitForABootingAgent(t *testing.T) {
	t.Parallel()
	seed := loopback.Addr(t)
	a := startWithKey(t, "n1", seededBy(seed))
	const short = 3 * time.Second // enough for one request on a busy machine

	var patient, impatient sync.WaitGroup
	start := func(kind string, prepare func(timeout time.Duration) (run func() (errs string))) {
		long, brief := prepare(time.Minute), prepare(short)
		patient.Go(func() {
			if errs := long(); errs != "" {
				t.Errorf("%s has not waited: %s", kind, errs)
			}
		})
		impatient.Go(func() {
			begin := time.Now()
			errs := brief()
			if took := time.Since(begin); took < short || !strings.Contains(errs, "no seed has answered") {
				t.Errorf("%s has ended after %s with the errors %q", kind, took, errs)
			}
		})
	}
	read := func(kind, arguments string) func() string {
		s := serveAt(t, text(a.RPCAddr()))
		return func() string {
			if values, said := s.tryRead(kind, arguments); values == nil {
				return said
			}
			return ""
		}
	}

	for kind, arguments := range clusterResources(t) {
		start(kind, func(timeout time.Duration) func() string {
			c := newCore(t, kind, a.RPCAddr())
			actions := c.plans(toCreate, fields(arguments, fmt.Sprintf(`"timeouts": {"create": %q}`, timeout)))
			return func() string { return c.applyPlan(actions) }
		})
	}
	for kind, arguments := range clusterDataSources {
		start(kind, func(timeout time.Duration) func() string {
			return read(kind, fields(arguments, fmt.Sprintf(`"timeouts": {"read": %q}`, timeout)))
		})
	}
	start("wait", func(timeout time.Duration) func() string {
		return read("gossip_service", fmt.Sprintf(`"name": "web", "failover": true, "wait": {"timeout": %q}`, timeout))
	})

	// These have asked for no wait, accept the list of any agent, or concern only this one.
	s := serveAt(t, text(a.RPCAddr()))
	s.readFails("gossip_members", "", "no seed has answered")
	s.readFails("gossip_entries", "", "no seed has answered")
	s.reads("gossip_members", `"guard": {"refuse_isolated": false}, "timeouts": {"read": "1m"}`, attributes{"total": "1"})
	s.reads("gossip_agent", `"timeouts": {"read": "1m"}`, attributes{"name": "n1"})
	newCore(t, "gossip_tags", a.RPCAddr()).applies(toCreate, `"tags": {"zone": "a"}`)

	impatient.Wait()
	startWithKey(t, "seed", func(cfg *agent.Config) { cfg.Bind = seed })
	patient.Wait()
}

// A retry would hide that a join has overtaken the change.
func TestNoWaitAfterTheFirstChange(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	a.AfterCalls(api.CommandEvent, 1, func() {
		a.SetStat("view", "synced", "false")
		a.SetStat(api.StatsWaits, "entries", "it is still fetching")
		a.Fail(api.CommandEvent, "any text")
	})
	newCore(t, "gossip_event", a.Addr()).applyFails(`"name": "deploy"`, "depends_on")
	if n := a.Calls(api.CommandEvent); n != 1 {
		t.Errorf("the change was sent %d times", n)
	}
}

// A block must not wait for what it, or a later block of the plan, provides.
func TestKeysRepairAnAgentThatItsSeedRefuses(t *testing.T) {
	t.Parallel()
	seed := agenttest.Start(t, "seed", func(cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(1)) })
	a := startWithKey(t, "n1", seededBy(seed.GossipAddr()))

	const soon = `"timeouts": {"create": "20s"}`
	newCore(t, "gossip_key", a.RPCAddr()).applies(toCreate, fields(keyOf(numberedKey(1), "1"), soon))
	newCore(t, "gossip_primary_key", a.RPCAddr()).applies(toCreate, fields(primaryOf(t, numberedKey(1)), soon))
	newCore(t, "gossip_join", a.RPCAddr()).applies(toCreate, fmt.Sprintf(`"peers": [%q]`, seed.GossipAddr()))
	agenttest.WaitMembers(t, a, 2, api.StatusAlive)
}

// Before gossip_cluster has run, an event can reach the members, but an entry has no store.
func TestWaitForFounding(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kind, members string
		waits         bool
	}{{"gossip_event", "2", false}, {"gossip_event", "1", true}, {"gossip_entry", "2", true}} {
		a := newFakeAgent(t, "n1", "")
		a.SetStat("view", "synced", "false")
		a.SetStat(api.StatsWaits, "founding", "it was invited")
		a.SetStat("serf", "members", tt.members)

		c := newCore(t, tt.kind, a.Addr())
		errs := c.applyPlan(c.plans(toCreate, fields(clusterResources(t)[tt.kind], `"timeouts": {"create": "2s"}`)))
		if strings.Contains(errs, "waits for founding") != tt.waits || (errs != "") != tt.waits {
			t.Errorf("%+v: the errors are %q", tt, errs)
		}
	}
}

// The last host of a cluster waits for its seeds after a restart, and must still be destroyed.
func TestEventOfADestroyDoesNotWait(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	c := newCore(t, "gossip_event", a.Addr())
	c.applies(toCreate, `"name": "deploy", "on_destroy": {"name": "retire"}, "timeouts": {"delete": "2s"}`)

	a.SetStat("view", "synced", "false")
	if errs := c.apply(nil); errs != "" || a.Calls(api.CommandEvent) != 2 {
		t.Errorf("%d events were sent, and the errors are %q", a.Calls(api.CommandEvent), errs)
	}
}
