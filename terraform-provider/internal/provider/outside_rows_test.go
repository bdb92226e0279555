//go:build unix

package provider

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
)

// outsideRow is a resource of TestUnplannedChanges and TestChangesFromOutside, with an agent of
// its own.
type outsideRow struct {
	agent string
	// The arguments as JSON fields: in all steps, in the first state, in its update, and in the
	// second state.
	common, first, updated, second string
	// change acts between plan and apply: with 1 for the update, and with 2 for the destroy.
	change                 func(n int)
	object                 func() string
	update, twice, destroy outcome
}

// outcome is what an apply reports for a resource, and its object afterwards. The report is "error",
// a part of the summary of a warning, or "".
type outcome struct{ report, object string }

const otherTimeout = `"timeouts": {"create": "9m"}`

var outsideRows = map[string]func(*testing.T) outsideRow{
	"gossip_deploy.this":           deployRow,
	"gossip_entry.this":            entryRow,
	"gossip_entry.protected":       protectedEntryRow,
	"gossip_external_service.this": externalServiceRow,
	"gossip_tags.this":             tagsRow,
	"gossip_key.this":              keyRow,
	"gossip_primary_key.this":      primaryKeyRow,
	"gossip_join.this":             requestRow(api.CommandJoin, `"peers": ["10.0.0.2:7946"]`),
	"gossip_event.this":            requestRow(api.CommandEvent, `"name": "deploy"`),
	"gossip_query.this":            requestRow(api.CommandQuery, `"name": "load", "query_timeout": "10ms"`),
	"gossip_barrier.this":          requestRow(api.CommandMembers, `"min_alive": 1`),
	"gossip_cluster.this":          clusterRow,
	"gossip_invitation.this":       invitationRow,
}

func deployRow(t *testing.T) outsideRow {
	d, _ := deployWithCore(t)
	d.register(d.agents[0])
	return outsideRow{
		agent: d.addr, common: `"service": "web", "drain": "0s"`,
		first: `"release": "v1", "watch": "0s"`, updated: `"release": "v1", "watch": "1ms"`, second: `"release": "v2", "watch": "0s"`,
		change: func(n int) { d.byCommand(client.DeployRequest{Release: fmt.Sprint("hotfix", n)}) },
		object: func() string {
			status, err := d.client.DeployStatus(t.Context(), "web")
			succeeds(t, err)
			return status.Release
		},
		update: outcome{"error", "hotfix1"}, twice: outcome{"error", "v1"}, destroy: outcome{"", "hotfix2"},
	}
}

func entryRow(t *testing.T) outsideRow {
	a := startOnlyHost(t, "n1", nil)
	c := agenttest.Dial(t, a)
	return outsideRow{
		agent: a.RPCAddr(), common: `"key": "k"`, first: `"value": "a"`, updated: `"value": "b"`, second: `"value": "c"`,
		change: func(n int) { writeEntry(t, c, "k", strconv.Itoa(n))() },
		object: func() string {
			entry, _, err := c.KVGetStable(t.Context(), "k")
			succeeds(t, err)
			return string(entry.Value)
		},
		update: outcome{"error", "1"}, twice: outcome{"error", "b"}, destroy: outcome{"error", "2"},
	}
}

func protectedEntryRow(t *testing.T) outsideRow {
	a := startOnlyHost(t, "n1", nil)
	c := agenttest.Dial(t, a)
	return outsideRow{
		agent: a.RPCAddr(), common: `"key": "k"`,
		first: `"value": "a"`, updated: fields(`"value": "a"`, otherTimeout), second: `"value": "b", "protect": false`,
		change: func(int) {
			_, err := c.KVProtect(t.Context(), api.KVProtectRequest{Key: "k"})
			succeeds(t, err)
		},
		object: func() string {
			entry, _, err := c.KVGetStable(t.Context(), "k")
			succeeds(t, err)
			return fmt.Sprintf("%s %t", entry.Value, entry.Protected)
		},
		update: outcome{"", "a true"}, twice: outcome{"error", "a true"}, destroy: outcome{"The protected entry", "a true"},
	}
}

func externalServiceRow(t *testing.T) outsideRow {
	a := startOnlyHost(t, "n1", nil)
	c := agenttest.Dial(t, a)
	return outsideRow{
		agent: a.RPCAddr(), common: `"node": "rds", "name": "db", "address": "db.invalid"`,
		first: `"port": 10`, updated: `"port": 10, "weight": 2`, second: `"port": 20`,
		change: func(n int) {
			definition := fmt.Appendf(nil, `{"name": "db", "address": "db.invalid", "port": %d}`, n)
			_, err := c.ExternalRegister(t.Context(), api.ExternalRegisterRequest{Node: "rds", Definition: definition})
			succeeds(t, err)
		},
		object: func() string {
			nodes, _, err := c.Nodes(t.Context())
			succeeds(t, err)
			if found := api.Candidates(nodes, service.Selector{}); len(found) > 0 {
				return fmt.Sprint(found[0].Instance.Port)
			}
			return ""
		},
		update: outcome{"error", "1"}, twice: outcome{"error", "10"}, destroy: outcome{"error", "2"},
	}
}

func tagsRow(t *testing.T) outsideRow {
	a := startOnlyHost(t, "n1", nil)
	c := agenttest.Dial(t, a)
	return outsideRow{
		agent: a.RPCAddr(), first: `"tags": {"zone": "a"}`, updated: `"tags": {"zone": "a", "rack": "7"}`, second: `"tags": {"zone": "b"}`,
		change: func(n int) { succeeds(t, c.UpdateTags(t.Context(), map[string]string{"zone": strconv.Itoa(n)}, nil)) },
		object: func() string {
			stats, err := c.Stats(t.Context())
			succeeds(t, err)
			return stats["tags"]["zone"]
		},
		update: outcome{"error", "1"}, twice: outcome{"error", "a"}, destroy: outcome{"tags were kept", "2"},
	}
}

// keyringRow has the keys 0 to 4, apart from skip. A change makes key n the primary key, whose number is the object.
func keyringRow(t *testing.T, skip int) outsideRow {
	a := startOnlyHost(t, "n1", func(cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
	c := agenttest.Dial(t, a)
	numbers := map[string]int{}
	for n := range 5 {
		numbers[numberedKey(n)] = n
		if n != skip {
			_, err := c.InstallKey(t.Context(), numberedKey(n))
			succeeds(t, err)
		}
	}
	return outsideRow{
		agent: a.RPCAddr(),
		change: func(n int) {
			_, err := c.UseKey(t.Context(), numberedKey(n))
			succeeds(t, err)
		},
		object: func() string {
			ring, err := c.ListKeys(t.Context())
			succeeds(t, err)
			var primary []int
			for key := range ring.PrimaryKeys {
				primary = append(primary, numbers[key])
			}
			return fmt.Sprint(primary, " of ", len(ring.Keys))
		},
	}
}

func keyRow(t *testing.T) outsideRow {
	row := keyringRow(t, 2)
	row.common, row.updated = fmt.Sprintf(`"key_wo": %q, "key_wo_version": 1`, numberedKey(2)), otherTimeout
	row.update, row.twice, row.destroy = outcome{"", "[1] of 5"}, outcome{"already installed", "[1] of 5"}, outcome{"error", "[2] of 5"}
	return row
}

func primaryKeyRow(t *testing.T) outsideRow {
	row := keyringRow(t, 0)
	key := func(n int) string { return fmt.Sprintf(`"key_id": %q`, fingerprint(t, numberedKey(n))) }
	row.first, row.updated, row.second = key(0), key(3), key(4)
	row.update, row.twice, row.destroy = outcome{"error", "[1] of 5"}, outcome{"replaces the primary key", "[4] of 5"}, outcome{"", "[2] of 5"}
	return row
}

// requestRow is for a resource that stores nothing in the cluster. The members change from outside,
// and the object is the number of requests: only a creation may send one.
func requestRow(command, arguments string) func(*testing.T) outsideRow {
	return func(t *testing.T) outsideRow {
		a := newFakeAgent(t, "n1", "")
		answering(a, map[string]string{"n1": "0.5", "other-1": "0.5"})
		return outsideRow{
			agent: a.Addr(), common: arguments, updated: otherTimeout,
			change: func(n int) { a.SetMembers(fakeMember(fmt.Sprint("other-", n), "10.0.0.9", 7946, "alive", nil)) },
			object: func() string { return strconv.Itoa(a.Calls(command) + a.Calls(api.CommandLeave)) },
			update: outcome{"", "1"}, twice: outcome{"", "2"}, destroy: outcome{"", "2"},
		}
	}
}

// The agent loses its cluster, and the second state has another invitation. Neither founds again.
func clusterRow(t *testing.T) outsideRow {
	a, _ := waitingAgent(t)
	a.setDoubt(nil)
	invitation := func(store string) string {
		return fmt.Sprintf(`"invitation": {"cluster": "prod", "store_id": %q, "imported": false}`, store)
	}
	return outsideRow{
		agent: a.Addr(), first: invitation(fakeStore), updated: fields(invitation(fakeStore), otherTimeout), second: invitation("new"),
		change: func(int) { a.setDoubt(&api.Confidence{Evidence: "it waits for the founding"}) },
		object: func() string { return strconv.Itoa(a.Calls(api.CommandClusterFound)) },
		update: outcome{"", "1"}, twice: outcome{"error", "1"}, destroy: outcome{"", "1"},
	}
}

// An invitation exists only in its state, so it never connects.
func invitationRow(t *testing.T) outsideRow {
	row := requestRow(api.CommandHandshake, `"cluster": "prod"`)(t)
	row.updated = `"seeds": ["seeds.invalid"]`
	row.update, row.twice, row.destroy = outcome{"", "0"}, outcome{"", "0"}, outcome{"", "0"}
	return row
}
