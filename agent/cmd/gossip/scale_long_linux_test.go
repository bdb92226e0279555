//go:build long

package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/slowlink"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/service"
)

var (
	scaleRoundTrip = flag.Duration("round-trip", 20*time.Millisecond, "between the commands of TestCommandsScale and their agent")
	scaleMembers   = flag.Bool("scale-members", false, "give TestCommandsScale 3 and 30 members, in place of 2")
)

// anyVerdict is the exit code of a command whose verdict on the cluster does not matter here.
const anyVerdict = -1

// scaleSteps run in this order. Words in capitals are replaced: see scaleCluster.
var scaleSteps = []struct {
	line    string
	code    int
	follows bool // it asks again for each step of the members, however long the round trip is
}{
	{line: "members -detailed"},
	{line: "members ls"},
	{line: "members rm n-2", code: 1}, // it is alive
	{line: "force-leave n-2", code: 1},
	{line: "join PEER"},
	{line: "info"},
	{line: "rtt n-1 n-1"},
	{line: "status", code: anyVerdict},
	{line: "doctor", code: anyVerdict},
	{line: "reachability", code: anyVerdict},
	{line: "why n-2"},
	{line: "why -service web"},
	{line: "invite -seed PEER"},
	{line: "dns export"},

	{line: "tags -set a=b"},
	{line: "tags set c=d"},
	{line: "tags ls"},
	{line: "tags rm a c"},
	{line: "event -wait=30s deploy v1"},
	{line: "query -timeout 2s load"},

	{line: "keys -list"},
	{line: "keys install NEWKEY"},
	{line: "keys use NEWKEY"},
	{line: "keys rm OLDKEY"},
	{line: "keys ls"},
	{line: "token new ci"},
	{line: "token ls"},
	{line: "token rm ci"},

	{line: "kv import NEWENTRIES"},
	{line: "kv import NEWMARKS"},
	{line: "kv put a 1"},
	{line: "kv put -wait=30s a 2"},
	{line: "kv get a"},
	{line: "kv history a"},
	{line: "kv diff a", code: anyVerdict},
	{line: "kv rollback a"},
	{line: "kv status a", code: anyVerdict},
	{line: "kv protect a"},
	{line: "kv protect -list"},
	{line: "kv unprotect a"},
	{line: "kv ls"},
	{line: "kv export"},
	{line: "kv verify -wait 30s"},
	{line: "kv freeze"},
	{line: "kv thaw"},
	{line: "backup BACKUP"},
	{line: "kv rm -recursive new/"},
	{line: "restore -yes BACKUP"},

	{line: "service register TTLSERVICE"},
	{line: "service check service:ttl passing"},
	{line: "service ls"},
	{line: "service ls -all"},
	{line: "service show s0"},
	{line: "service drain s0 on"},
	{line: "service drain -wait s0 off"},
	{line: "service maintenance on"},
	{line: "service maintenance off"},
	{line: "service update -drain 0s -min-healthy 0 s0 -- true"},
	{line: "service undamp"},
	{line: "service rm ttl"},
	{line: "service forget-balancer n-2", code: 1}, // it has none

	{line: "sites"},
	{line: "sites ls"},
	{line: "failover set web -to us"},
	{line: "failover ls"},
	{line: "failover check", code: 1}, // no site takes over
	{line: "failover rm web"},

	{line: "kv put -wait=30s release/a v1"},
	{line: "rollout start release/a v2 -service web -no-drain -watch 0s", follows: true},
	{line: "rollout status release/a"},
	{line: "rollout undo release/a", follows: true},
	{line: "rollout start release/a v3 -service web -no-drain -watch 1h -detach"},
	{line: "rollout pause release/a"},
	{line: "rollout resume -detach release/a"},
	{line: "rollout abort release/a", follows: true},
	{line: "rollout ls"},
	{line: "deploy web v1 -drain 0s -watch 0s", follows: true},
	{line: "deploy web"},

	{line: "service pre-stop"},
	{line: "leave"},
}

// notScaled has the commands that scaleSteps lacks, by the reason.
var notScaled = map[string][]string{
	"needs no agent": {
		"help", "completion", "version", "keygen", "keys init", "dns keygen", "dns ds",
	},
	"acts on the files or the resolver of its own host": {
		"agent", "init", "reload", "service init", "service install", "service keygen",
		"resolve", "dns check", "dns follow", "dns snippet",
	},
	"needs the Docker or systemd of its own host": {
		"containers ls", "containers off", "containers on", "containers watch",
	},
	"runs until it is interrupted": {"monitor", "kv watch", "dns serve"},
	"sends one order, and needs another store or site": {
		"cluster adopt", "cluster found", "cluster merge", "sites accept", "sites rm",
	},
	"shares its code with rollout resume": {"rollout promote", "rollout skip-watch"},
}

func TestEachCommandHasAScaleStep(t *testing.T) {
	t.Parallel()
	var covered []string
	for _, step := range scaleSteps {
		covered = append(covered, step.line)
	}
	for _, names := range notScaled {
		covered = append(covered, names...)
	}

	for _, top := range (&cli.Env{Tasks: tasks}).Commands() {
		for _, cmd := range append([]*cli.Command{top}, top.Subs...) {
			if !slices.ContainsFunc(covered, func(line string) bool { return strings.HasPrefix(line+" ", cmd.Name+" ") }) {
				t.Errorf("add %q to scaleSteps", cmd.Name)
			}
		}
	}
}

// With ten times the entries, protected keys, tokens, services and rules, no command waits for a round
// trip for each. Run it with -v for the figures.
func TestCommandsScale(t *testing.T) {
	const items = 20

	// One round trip for each further item would be 180, and for each further member 27. Half of that
	// leaves room for further pages, and for commands that poll a busy agent.
	spare := 90
	if *scaleMembers {
		spare = 13
	}

	var costs [2][]slowlink.Cost
	for n, factor := range []int{1, 10} {
		members := 2
		if *scaleMembers {
			members = 3 * factor
		}
		t.Run(fmt.Sprintf("%d_members_%d_items", members, factor*items), func(t *testing.T) {
			costs[n] = measureSteps(t, members, factor*items)
		})
	}
	if len(costs[0]) == 0 || len(costs[1]) == 0 {
		t.Fatal("a size was not measured")
	}

	for n, step := range scaleSteps {
		small, large := costs[0][n], costs[1][n]
		t.Logf("| %-68s | %v | %v |", step.line, small, large)
		if *scaleRoundTrip > 0 && !step.follows && large.RoundTrips > small.RoundTrips+spare {
			t.Errorf("%s needs %d round trips, and %d at ten times the size", step.line, small.RoundTrips, large.RoundTrips)
		}
	}
}

// measureSteps runs scaleSteps in a new cluster.
func measureSteps(t *testing.T, members, items int) (costs []slowlink.Cost) {
	first, words := scaleCluster(t, members, items)
	link := slowlink.Start(t, first.RPCAddr())
	for _, step := range scaleSteps {
		costs = append(costs, link.Measure(*scaleRoundTrip, func() {
			code, out := runLine(t, link.Addr, words.Replace(step.line))
			if (step.code != anyVerdict && code != step.code) || strings.Contains(out, "deadline exceeded") {
				t.Errorf("%s: exit code %d:\n%.2000s", step.line, code, out)
			}
		}))
	}
	return costs
}

// runLine runs a command in this process, against the agent at an address.
func runLine(t *testing.T, addr, line string) (code int, output string) {
	var out harness.Buffer
	env := map[string]string{"GOSSIP_RPC_ADDR": addr}
	c := &cli.Env{Tasks: tasks, Stdin: new(bytes.Buffer), Stdout: &out, Stderr: &out, Getenv: func(name string) string { return env[name] }}
	code = c.Run(t.Context(), strings.Fields(line))
	return code, out.String()
}

// scaleCluster starts members that all have the service web, and adds items of each kind. words has
// the values for the capitals in scaleSteps.
func scaleCluster(t *testing.T, members, items int) (first *agent.Agent, words *strings.Replacer) {
	agents := agenttest.Cluster(t, "n", members, func(_ int, cfg *agent.Config) {
		cfg.Cluster = "prod"
		cfg.Profile = "lan" // so that a busy member is not taken for a failed one
		cfg.LogLevel = "warn"
		cfg.ClusterTokens = true
		cfg.KVWriteRate = 10_000 // or the set-up would use up the writes of the steps
		cfg.KeyringFile = agenttest.KeyringFile(t, crashKey1)
		cfg.EventHandlers = []string{"user:deploy=true", "query:load=echo 1", "entry:release/=true", "entry:deploy/web/release=true"}
	})
	first = agents[0]
	must := func(a *agent.Agent, format string, args ...any) {
		t.Helper()
		line := fmt.Sprintf(format, args...)
		if code, out := runLine(t, a.RPCAddr(), line); code != 0 {
			t.Errorf("%s: %s", line, out)
		}
	}
	entries := func(prefix string, protected bool) string {
		list := make([]api.Entry, items)
		for i := range list {
			list[i] = api.Entry{Key: fmt.Sprint(prefix, i), Value: []byte("v"), Protected: protected}
		}
		return exportFile(t, list)
	}

	for _, a := range agents {
		must(a, "service register -name web -port 80 -check-tcp %s -interval 1s", a.RPCAddr())
	}
	must(first, "kv import %s", entries("protected/", true))
	var filling sync.WaitGroup // these commands mostly wait for other members
	for _, format := range []string{
		"service register -name s%d -port 80",
		"service register -external x%d -name ext -address 127.0.0.2 -port 80",
		"failover set s%d -to us",
		"token new t%d",
	} {
		filling.Go(func() {
			for i := range items {
				must(first, format, i)
			}
		})
	}
	filling.Wait()
	if t.Failed() {
		t.FailNow()
	}

	agenttest.WaitFor(t, first, "web passes everywhere", func(list []api.Member) bool {
		instances := api.Candidates(list, service.Selector{Name: "web"})
		failing := func(c service.Candidate) bool { return c.Instance.Status != service.Passing }
		return len(instances) == members && !slices.ContainsFunc(instances, failing)
	})

	dir := t.TempDir()
	definition := filepath.Join(dir, "ttl.json")
	if err := os.WriteFile(definition, []byte(`{"name": "ttl", "check": {"ttl": "1h"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	return first, strings.NewReplacer(
		"PEER", agents[1].GossipAddr(),
		"OLDKEY", crashKey1,
		"NEWKEY", crashKey2,
		"NEWENTRIES", entries("new/", false),
		"NEWMARKS", marksFile(t, "marked/", items),
		"BACKUP", filepath.Join(dir, "backup"),
		"TTLSERVICE", definition,
	)
}
