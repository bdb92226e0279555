package provider

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// firstWave returns an event whose gate is the wave canary, with more filter_tags and arguments.
func firstWave(filter, more string) string {
	return `"name": "deploy", "gate": {` + fields(`"query": "q", "covered_tags": {"wave": "canary|rest"}`,
		`"filter_tags": {`+fields(`"wave": "canary"`, filter)+`}`, more) + `}`
}

// The members are Serf agents, which report no checks.
func TestMembersInNoWave(t *testing.T) {
	t.Parallel()
	const web, env = `"service": "web"`, `"env": "a"`
	for name, tt := range map[string]struct {
		filter, service, tags string
		fails                 bool
	}{
		"in a later wave":            {"", "", "wave=rest svc:web=80", false},
		"a mistyped wave":            {"", "", "wave=typo", true},
		"with the service":           {"", web, "svc:web=80", true},
		"with the other tags":        {env, "", "env=a", true},
		"without health":             {env, `"service": ""`, "env=a", true},
		"elsewhere":                  {env, web, "wave=typo env=b svc:web=80", false},
		"a load balancer":            {"", "", "svc:lb=80", false},
		"a balancer, with a service": {"", web, "svc:lb=80", false},
	} {
		a, c := newGateCore(t, taggedMember("web-1", "alive", "wave=canary env=a svc:web=80"), taggedMember("web-2", "alive", tt.tags))
		errs := c.applyPlan(c.plans(toCreate, firstWave(tt.filter, tt.service)))
		fired := len(a.Requests().Events) > 0
		if (errs != "") != tt.fails || strings.Contains(errs, "web-2") != tt.fails || fired == tt.fails {
			t.Errorf("%s: the event was fired: %t, and the errors are %q", name, fired, errs)
		}
	}
}

func TestWavesNeedTheServiceThatHasChecks(t *testing.T) {
	t.Parallel()
	waves := []string{"canary", "rest", ""}
	agents := agenttest.Cluster(t, "web", 3, func(i int, cfg *agent.Config) {
		cfg.Tags = map[string]string{"wave": waves[i], "svc:unchecked": "80"}
		cfg.EventHandlers = []string{"user:deploy=echo done", "query:q=echo ok"}
	})
	register := func(a *agent.Agent, name string) {
		definition := `{"name": "` + name + `", "check": {"ttl": "1h", "status": "passing"}}`
		_, err := a.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
		succeeds(t, err)
		serveAt(t, text(agents[0].RPCAddr())).reads("gossip_service", `"name": "`+name+`", "wait": {"min": 1, "poll": "10ms"}`, nil)
	}
	wave := func() *core { return newCore(t, "gossip_event", agents[0].RPCAddr()) }

	register(agents[2], "lb") // it is in no wave
	wave().applies(toCreate, firstWave("", ""))

	register(agents[1], "web")
	wave().applyFails(firstWave("", ""), `health checks for the service "web"`)
	wave().applies(toCreate, firstWave("", `"service": ""`))
	wave().planFails(`"name": "deploy", "gate": {"service": ""}`, "checks nothing")
}
