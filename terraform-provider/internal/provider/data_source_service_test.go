package provider

import (
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// Members declare a service with tags. Only instances that may get requests are listed.
func TestServiceOfTags(t *testing.T) {
	t.Parallel()
	damped := fakeMember("web-5", "10.0.0.5", 7946, "alive", tagMap("svc:web=8080"))
	damped.Damped = true
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(
		fakeMember("web-2", "10.0.0.2", 7946, "alive", tagMap("role=web port=8080")),
		fakeMember("web-1", "2001:db8::1", 7946, "alive", tagMap("svc:web=8081,w=50,p=1")),
		fakeMember("web-3", "10.0.0.3", 7946, "alive", tagMap("svc:web=8080,drain")),
		fakeMember("web-4", "10.0.0.4", 7946, "failed", tagMap("svc:web=8080")),
		damped,
		fakeMember("web-6", "10.0.0.6", 7946, "alive", tagMap("svc:web=no-port")),
		fakeMember("web-7", "10.0.0.7", 7946, "alive", tagMap("role=web dc=east")),
	)

	s := serve(t, agent)
	s.reads("gossip_service", `"name": "web"`, attributes{
		"total": "3", "endpoints.#": "1", "endpoints.0": "10.0.0.2:8080", "addresses.1": "10.0.0.7",
		"instances.0.endpoint": "[2001:db8::1]:8081", "instances.0.weight": "50", "instances.0.priority": "1",
		"by_node.web-7.port": "0", "by_node.web-7.endpoint": "",
	})
	s.reads("gossip_service", `"name": "web", "include_draining": true`, attributes{"total": "4"})
	s.reads("gossip_service", `"name": "web", "tags": {"dc": "east"}`, attributes{"instances.0.node": "web-7"})
	s.readFails("gossip_service", `"name": "web", "wait": {"min": 9}, "timeouts": {"read": "1ms"}`, "3 of 9 instances after")
}

// An empty result is valid, unless the agent may have missed members.
func TestServiceGuard(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	s := serve(t, agent)
	s.reads("gossip_service", `"name": "web"`, attributes{"total": "0", "endpoints.#": "0", "by_node.#": "0"})

	agent.SetConfidence(api.Confidence{Synced: true, Isolated: true, Evidence: "3 of 3 failed at once"})
	s.readFails("gossip_service", `"name": "web"`, "n1 reports: the agent appears isolated: 3 of 3 failed at once")
	s.reads("gossip_service", `"name": "web", "guard": {"refuse_isolated": false}`, attributes{"total": "0"})

	agent.BecomeOurs()
	s.readFails("gossip_service", `"name": "web", "guard": {"refuse_isolated": false, "max_view_age": "1m"}`,
		"with another member was 1m30s ago, but guard.max_view_age is 1m0s")
}

// Instances that may get no requests are left out, unless the configuration selects them.
func TestRegisteredServices(t *testing.T) {
	t.Parallel()
	cluster := agenttest.Cluster(t, "svc", 2, func(i int, cfg *agent.Config) {
		if i == 1 {
			cfg.Tags = map[string]string{"svc:web": "8080", "svc:api": "1"} // api is registered, too, which wins
		}
	})
	for _, definition := range []string{
		`{"id": "api-1", "name": "api", "port": 9001, "address": "10.1.1.1", "tags": ["v2", "eu"], "meta": {"rack": "r7"}}`,
		`{"id": "api-2", "name": "api", "port": 9002, "tags": ["v1"]}`,
		`{"id": "api-3", "name": "api", "port": 9003, "check": {"ttl": "1h"}}`, // critical until it reports
		`{"id": "api-4", "name": "api", "port": 9004}`,
		`{"id": "api-5", "name": "api", "port": 9005}`,
	} {
		if _, err := cluster[1].ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, request := range []api.ServiceMaintenanceRequest{{ID: "api-4", On: true}, {ID: "api-5", On: true, Drain: true}} {
		if err := agenttest.Client(t, cluster[1]).ServiceMaintenance(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	unavailable := func(members []api.Member) bool {
		n := 0
		for _, m := range members {
			instances, err := m.Instances()
			if err != nil {
				t.Fatal(err)
			}
			for _, i := range instances {
				if !i.Available() {
					n++
				}
			}
		}
		return n == 3
	}
	agenttest.WaitFor(t, cluster[0], "three unavailable instances", unavailable)

	s := serveAt(t, text(cluster[0].RPCAddr()))
	s.reads("gossip_member", `"name": "svc-2"`, attributes{"services.#": "2"})
	for arguments, want := range map[string]struct{ one, all attributes }{
		`"status": null`: {
			one: attributes{
				"total": "2", "endpoints.0": "10.1.1.1:9001", "endpoints.1": "127.0.0.1:9002",
				"instances.0.service_tags.0": "v2", "instances.0.meta.rack": "r7", "by_node.svc-2.id": "api-1",
			},
			all: attributes{"names.#": "2", "endpoints.api.#": "2", "endpoints.web.0": "127.0.0.1:8080"},
		},
		`"service_tags": ["v2", "eu"]`: {
			one: attributes{"total": "1"},
			all: attributes{"names.#": "2", "endpoints.web.#": "0"},
		},
		`"status": ["critical", "maintenance"]`: {
			one: attributes{"total": "2", "instances.0.status": "critical", "instances.1.status": "maintenance"},
			all: attributes{"instances.#": "2"},
		},
		`"status": ["passing", "critical"], "include_draining": true`: {
			one: attributes{"total": "4", "instances.3.draining": "true", "by_node.svc-2.status": "passing"},
		},
	} {
		t.Log(arguments)
		s.reads("gossip_service", `"name": "api", `+arguments, want.one)
		s.reads("gossip_services", arguments, want.all)
	}
}

func TestCaseOfAServiceIsIgnored(t *testing.T) {
	t.Parallel()
	cluster := agenttest.Cluster(t, "n", 2, func(i int, cfg *agent.Config) {
		cfg.Tags = []map[string]string{{"zone": "a", "svc:Web": "80"}, {"svc:web": "81", "svc:DB": "83", "svc:db": "84"}}[i]
	})
	_, err := cluster[0].ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(`{"name": "OrderApi", "port": 82}`)})
	succeeds(t, err)

	s := serveAt(t, text(cluster[0].RPCAddr()))
	s.reads("gossip_service", `"name": "orderapi"`, attributes{"total": "1", "instances.0.service": "OrderApi"})
	s.reads("gossip_service", `"name": "web"`, attributes{"total": "2"})
	s.reads("gossip_service", `"name": "Web"`, attributes{"total": "2"})
	s.reads("gossip_service", `"name": "web", "tags": {"zone": "a"}`, attributes{"total": "1", "instances.0.port": "80"})
	s.reads("gossip_service", `"name": "db"`, attributes{"total": "2"})
}
