package provider

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// fleet returns an agent n1 that has members with each status.
func fleet(t *testing.T) *fakeAgent {
	t.Helper()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(
		fakeMember("web-2", "10.0.0.2", 7946, "alive", map[string]string{"role": "web", "zone": "b"}),
		fakeMember("web-1", "2001:db8::1", 7947, "alive", map[string]string{"role": "web", "zone": "a"}),
		fakeMember("web-3", "10.0.0.3", 7946, "failed", map[string]string{"role": "web", "zone": "a"}),
		fakeMember("db-1", "::ffff:10.0.0.4", 7946, "left", map[string]string{"role": "db"}),
	)
	return agent
}

func TestMembersSelects(t *testing.T) {
	t.Parallel()
	s := serve(t, fleet(t))
	for arguments, names := range map[string][]string{
		``:                                     {"n1", "web-1", "web-2"},
		`"status": ["failed", "left"]`:         {"db-1", "web-3"},
		`"name_regex": "web"`:                  nil, // the whole name must match
		`"name_regex": "web-[12]|n1"`:          {"n1", "web-1", "web-2"},
		`"tags": {"role": "web", "zone": "a"}`: {"web-1"},
		`"tags": {"role": ""}`:                 nil, // a missing tag is not an empty one

		`"status": ["alive", "failed"], "name_regex": "web-.*", "tags": {"zone": "a"}`: {"web-1", "web-3"},
	} {
		t.Log(arguments)
		n := strconv.Itoa(len(names))
		want := attributes{"names.#": n, "total": n, "members.#": n, "by_name.#": n}
		for i, name := range names {
			want[fmt.Sprint("names.", i)] = name
		}
		s.reads("gossip_members", arguments, want)
	}
}

func TestMembersResults(t *testing.T) {
	t.Parallel()
	serve(t, fleet(t)).reads("gossip_members", "", attributes{
		"observer": "n1", "endpoints.0": "127.0.0.1:7946", "endpoints.1": "[2001:db8::1]:7947", "endpoints.2": "10.0.0.2:7946",
		"members.1.name": "web-1", "members.1.address": "2001:db8::1", "members.1.port": "7947", "members.1.status": "alive",
		"members.1.protocol": "5", "members.1.services.0": "web", "members.1.tags.zone": "a",
		"by_name.web-2.address": "10.0.0.2", "by_name.n1.tags.#": "0",
	})
}

// The agent returns the members in a different order each time. Only a change alters the digest.
func TestMembersDigest(t *testing.T) {
	t.Parallel()
	agent := fleet(t)
	s := serve(t, agent)
	before := s.reads("gossip_members", "", nil)["digest"]
	s.reads("gossip_members", "", attributes{"digest": before})

	agent.SetTags(map[string]string{"zone": "c"})
	if s.reads("gossip_members", "", nil)["digest"] == before {
		t.Error("a new tag has not changed the digest")
	}
}

func TestMembersWaits(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	s := serve(t, agent)
	s.readFails("gossip_members", `"wait": {"min": 3, "poll": "10ms"}, "timeouts": {"read": "1ms"}`, "1 of 3 members after")

	agent.AfterCalls(api.CommandMembers, 3, func() { listPeers(agent, "alive") })
	s.reads("gossip_members", `"wait": {"min": 3, "stable_for": "50ms", "poll": "10ms"}`, attributes{"total": "3"})
}

func TestMembersGuard(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(
		fakeMember("n2", "10.0.0.2", 7946, "failed", nil),
		fakeMember("n3", "10.0.0.3", 7946, "failed", nil),
	)
	s := serve(t, agent)
	s.readFails("gossip_members", "", "it is probably isolated")
	s.readFails("gossip_members", `"guard": {"refuse_isolated": false, "min_alive": 2}`, "guard.min_alive is 2")
	s.reads("gossip_members", `"guard": {"refuse_isolated": false}`, attributes{"total": "1"})
}

func TestMembersRefusesArguments(t *testing.T) {
	t.Parallel()
	s := serve(t, newFakeAgent(t, "n1", ""))
	for arguments, want := range map[string]string{
		`"status": ["up"]`:              "value must be one of",
		`"status": []`:                  "at least 1",
		`"name_regex": "web-("`:         "missing closing )",
		`"wait": {"poll": "1ns"}`:       "too short",
		`"wait": {"stable_for": "-1s"}`: "too short",
		`"wait": {"min": -1}`:           "at least 0",
	} {
		s.readFails("gossip_members", arguments, want)
	}
}
