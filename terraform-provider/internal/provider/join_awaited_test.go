package provider

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

const bothPeers = `"peers": ["` + firstPeer + `", "` + secondPeer + `"]`

func TestJoinWaitsForANewPeer(t *testing.T) {
	t.Parallel()
	a, c := newJoinCore(t)
	a.Kill(secondPeer)
	a.AfterCalls(api.CommandJoin, 3, func() { a.Revive(secondPeer) })
	c.applies(toCreate, bothPeers)
	c.has(attributes{"contacted": "2"})
	wantJoins(t, a, 3)
}

// The machines 2 and 3 have joined. Then all machines but 5 are down, and the configuration changes.
func TestWhichPeersAJoinAwaits(t *testing.T) {
	t.Parallel()
	const (
		named     = `"web-2/10.0.0.2", "web-3/10.0.0.3", "web-5/10.0.0.5"`
		addresses = `"10.0.0.2", "10.0.0.3", "10.0.0.5"`
		same      = `"web-2": "a", "id-3": "a"`
	)
	for name, tt := range map[string]struct{ peers, added, triggers, more, awaited string }{
		"no new machine":               {named, "", same, `"replay_events": true`, ""},
		"a new machine":                {named, "web-4/10.0.0.4", same, "", "4"},
		"a new machine with a trigger": {addresses, "10.0.0.4", same + `, "web-4": "a"`, "", "4"},
		"a rebuilt machine":            {named, "", `"web-2": "b", "id-3": "a"`, "", "2"},
		"a rebuilt member":             {addresses, "", `"web-2": "b", "id-3": "a"`, "", "2"},
		"a trigger without a peer":     {named, "", `"web-2": "a", "id-3": "b"`, "", "23"},
		"a trigger with a new name":    {named, "", `"web-2": "a", "id-4": "a"`, "", "23"},
		"a removed trigger":            {named, "", `"web-2": "a"`, "", ""},
		"min_contacted":                {named, "web-4/10.0.0.4", `"web-2": "b"`, `"min_contacted": 1`, ""},
		"require_all = false":          {named, "web-4/10.0.0.4", `"web-2": "b"`, `"require_all": false`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, c := newJoinCore(t)
			const soon = `"timeouts": {"update": "900ms"}` // one round
			c.applies(toCreate, fmt.Sprintf(`"peers": [%s], "triggers": {%s}, %s`, tt.peers, same, soon))
			a.SetMembers(fakeMember("web-2", "10.0.0.2", 7946, "alive", nil), fakeMember("web-5", "10.0.0.5", 7946, "alive", nil))
			a.Kill("10.0.0.2", "10.0.0.3", "10.0.0.4", "web-2/10.0.0.2", "web-3/10.0.0.3", "web-4/10.0.0.4")

			peers := tt.peers
			if tt.added != "" {
				peers += fmt.Sprintf(", %q", tt.added)
			}
			arguments := fields(fmt.Sprintf(`"peers": [%s], "triggers": {%s}`, peers, tt.triggers), tt.more, soon)
			for range 2 { // a failed apply must not make the peers old
				errs := c.apply(c.fromJSON("{" + arguments + "}"))
				awaited := slices.DeleteFunc([]string{"2", "3", "4", "5"}, func(n string) bool { return !strings.Contains(errs, "10.0.0."+n) })
				if strings.Join(awaited, "") != tt.awaited || (errs == "") != (tt.awaited == "") {
					t.Fatalf("got the errors %q, want the machines %q", errs, tt.awaited)
				}
			}
		})
	}
}

// An event after the join would miss a rebuilt machine that is still listed as failed.
func TestJoinWaitsUntilARebuiltPeerIsAlive(t *testing.T) {
	t.Parallel()
	a, c := newJoinCore(t)
	c.applies(toCreate, bothPeers+`, "triggers": {"web-2": "a"}`)
	listPeers(a, "failed")
	a.AfterCalls(api.CommandJoin, 3, func() { listPeers(a, "alive") })
	c.applies(toUpdate, bothPeers+`, "triggers": {"web-2": "b"}`)
	wantJoins(t, a, 5)
}

func TestJoinFailsIfAReleaseKeepsTheStoresApart(t *testing.T) {
	t.Parallel()
	cluster, lone := agenttest.Cluster(t, "web", 2, nil), agenttest.Start(t, "lone", nil)
	for _, node := range []struct{ address, release string }{{cluster[0].RPCAddr(), "v1"}, {lone.RPCAddr(), "v2"}} {
		newCore(t, "gossip_entry", node.address).applies(toCreate, `"key": "release", "protect": true, "value": "`+node.release+`"`)
	}

	peers := fmt.Sprintf(`"peers": [%q, %q]`, cluster[0].GossipAddr(), cluster[1].GossipAddr())
	c := newCore(t, "gossip_join", lone.RPCAddr())
	c.applyFails(peers, "cluster adopt")
	c.applyFails(peers+`, "min_contacted": 1`, "cluster adopt")
	succeeds(t, checkEntry(t, agenttest.Dial(t, cluster[0]), "release", "v1"))

	_, err := agenttest.Dial(t, lone).ClusterAdopt(t.Context(), api.ClusterRequest{})
	succeeds(t, err)
	c.applies(toCreate, peers)
}
