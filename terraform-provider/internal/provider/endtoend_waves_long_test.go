//go:build unix && long

package provider

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

func TestWavesNameMembersThatHaveLeft(t *testing.T) {
	t.Parallel()
	r := newWaves(t)
	if err := agenttest.Dial(t, r.agents[2]).Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	agenttest.WaitFor(t, r.agents[0], "the leave", func(members []api.Member) bool {
		return slices.ContainsFunc(members, func(m api.Member) bool { return m.Status == api.StatusLeft })
	})
	if out, err := r.Try(t, strings.Fields(applyNow+" -var=release=v1")...); err != nil || strings.Contains(out, "web-3") {
		t.Errorf("want no member of another environment, got %v:\n%s", err, out)
	}
	r.expect(applyNow+` -var=release=v2 -var=filter_tags={env="a|b"}`, "2 added", "Members were down", "or never: web-3 (left)")
}

func TestWavesExcuseOnlyOldWarnings(t *testing.T) {
	t.Parallel()
	r := newWaves(t)
	r.Write(t, "role-1", "1")
	req := api.GateRequest{Nodes: []string{"web-1"}, Service: "web", Step: api.GateWatched, Wait: patience}
	if _, err := r.client.Gate(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	r.expect(applyNow+" -var=release=v1", "2 added", "the gate accepts them: web-1 (role)")
	r.Write(t, "install", "echo 1 >http-$n")
	r.expect(applyNow+failSoon+" -var=release=bad", "Error", `web-1: check "http"`)
	r.ran("v1@1 v1@2 bad@1")
}
