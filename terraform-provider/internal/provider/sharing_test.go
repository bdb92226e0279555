package provider

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// Terraform 1.9 and later plan to destroy a resource with its state from before the refresh. Its
// object must stay as long as another resource holds it, and no longer.
func TestDestroyIsPlannedBeforeTheRead(t *testing.T) {
	t.Parallel()
	yes := tftypes.NewValue(tftypes.Bool, true)
	for kind, arguments := range map[string]map[string]tftypes.Value{
		"gossip_entry":            {"key": text("k"), "value": text("v"), "overwrite": yes},
		"gossip_key":              {"key_wo": text(numberedKey(1)), "key_wo_version": text("1")},
		"gossip_external_service": {"node": text("RDS"), "name": text("db"), "address": text("127.0.0.1")},
		"gossip_join":             {"on_destroy": text(destroyLeave)},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			agents := agenttest.Cluster(t, "node", 2, func(_ int, cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
			if kind == "gossip_join" {
				arguments["peers"] = tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, []tftypes.Value{text(agents[1].GossipAddr())})
			}
			c := &core{t: t, kind: kind, address: agents[0].RPCAddr(), handover: time.Millisecond, rand: rand.New(rand.NewPCG(1, 0)), state: map[string]object{}} //nolint:gosec // it has to be repeatable
			b := block{arguments: arguments}
			var errs strings.Builder
			errs.WriteString(c.apply(map[string]block{"stays": b, "goes": b}))
			stays := c.state["stays"]
			peer := agenttest.Dial(t, agents[1])
			exists := func() bool {
				if kind == "gossip_join" {
					return resourceKinds[kind].check(t, peer, 0, arguments) == nil
				}
				now, _ := c.read(c.configure(), stays, &errs)
				return !now.value.IsNull()
			}

			s := c.configure()
			stays, _ = c.read(s, stays, &errs)
			c.plan(s, stays.value, stays.private, b, &errs)
			if c.destroyUnread(s, "goes", &errs); !exists() {
				t.Fatal("the object of the remaining resource is gone", errs.String())
			}
			if c.destroyUnread(c.configure(), "stays", &errs); errs.Len() > 0 {
				t.Fatal(errs.String())
			}
			agenttest.Poll(t, "the last resource removes the object", func() bool { return !exists() }, errs.String)
		})
	}
}

// destroyUnread plans to destroy a resource, reads it without using the result, and applies the plan.
func (c *core) destroyUnread(s served, name string, errs *strings.Builder) {
	old, none := c.state[name], tftypes.NewValue(c.block(s), nil)
	resp, err := s.server.PlanResourceChange(c.t.Context(), &tfprotov6.PlanResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, old.value), PriorPrivate: old.private,
		Config: c.dynamic(s, none), ProposedNewState: c.dynamic(s, none),
	})
	if err != nil || c.failed(resp.Diagnostics, errs) {
		c.t.Fatal(err, errs.String())
	}
	c.read(s, old, errs)
	c.change(c.configure(), name, object{value: old.value, private: resp.PlannedPrivate}, object{value: none}, new(sync.Mutex), errs)
}

// With many instances, creations can take all of Terraform's workers, so that no deletion can begin.
func TestRenameWithLateDeletion(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "kv-1", nil)
	c, other := newCore(t, "gossip_entry", a.RPCAddr()), agenttest.Dial(t, a)
	b := block{arguments: map[string]tftypes.Value{"key": text("k"), "value": text("v")}}
	c.succeeds(b)
	renamed := block{arguments: map[string]tftypes.Value{"key": text("k"), "value": text("w")}}
	create, destroy := step{name: "new", block: renamed, create: true}, step{name: "this", destroy: true, old: c.state["this"]}
	run := func(value string, steps ...step) string {
		var errs strings.Builder
		s := c.configure()
		for _, next := range steps {
			c.act(s, next, new(sync.Mutex), &errs, func() {})
		}
		if err := checkEntry(t, other, "k", value); err != nil || len(c.state) != 1 {
			t.Fatal(err, c.state, &errs)
		}
		return errs.String()
	}
	if errs := run("v", create, destroy); strings.Count(errs, "apply again") != 2 {
		t.Errorf("both errors should name the remedy: %s", errs)
	}
	if errs := run("w", destroy, create); errs != "" {
		t.Error(errs)
	}
}
