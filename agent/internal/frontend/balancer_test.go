package frontend_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// announce connects a load balancer once its name is free, and stops it. It returns a refusal, or "".
func (f *fixture) announce(token string, services ...string) (refusal string) {
	agenttest.Poll(f, "the end of the earlier connection", func() bool {
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		c := f.dial(token)
		defer c.Close()
		req := api.BalancerRequest{Name: "edge", Services: services, Reports: true}
		refusal = fmt.Sprint(c.AnswerBalancer(ctx, req, func(api.BalancerQuestion) api.BalancerAnswer {
			cancel()
			return api.BalancerAnswer{Done: true}
		}))
		if ctx.Err() != nil {
			refusal = ""
		}
		return !strings.Contains(refusal, "already connected")
	}, func() string { return refusal })
	return refusal
}

func TestWhoMayRegisterALoadBalancer(t *testing.T) {
	t.Parallel()
	for level, refused := range map[string]bool{"discover": true, "read": false} {
		f := newFixture(t, func(cfg *agent.Config) { cfg.DefaultLevel = level })
		if refusal := f.announce("", "mine"); (refusal != "") != refused {
			t.Errorf("%s: got the refusal %q", level, refusal)
		}
		for name, token := range map[string]string{"read": f.reader, "scoped": f.scoped} {
			if refusal := f.announce(token, "mine"); refusal != "" {
				t.Errorf("%s, with the %s token: got the refusal %q", level, name, refusal)
			}
		}
	}
}

func TestScopeKeepsStoppedBalancerOfOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	for i, step := range []struct {
		token    string
		services []string
		refused  bool
	}{
		{f.reader, bothNames, false},
		{f.scoped, nil, true},
		{f.scoped, []string{"mine"}, true},
		{f.reader, []string{"mine"}, false},
		{f.scoped, nil, false},
	} {
		if refusal := f.announce(step.token, step.services...); (refusal != "") != step.refused {
			t.Errorf("step %d: got the refusal %q", i, refusal)
		}
	}
}
