package provider

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

func numberedKey(i int) string {
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{byte(i)}, 32))
}

// A resourceKind describes a resource type for TestHandoverSequences.
type resourceKind struct {
	objects int // how many different ones a configuration can have
	// arguments returns a resource for an object.
	arguments func(r *rand.Rand, peer *agent.Agent, object int) map[string]tftypes.Value
	// check returns an error unless the cluster has the object as configured, or lacks it if arguments is nil.
	check func(t *testing.T, c *client.Client, object int, arguments map[string]tftypes.Value) error
	// refusals are true errors after which Terraform cannot continue by itself.
	refusals []string
}

var resourceKinds = map[string]resourceKind{
	"gossip_entry": {
		objects: 2,
		arguments: func(r *rand.Rand, _ *agent.Agent, object int) map[string]tftypes.Value {
			return map[string]tftypes.Value{
				"key": text(strconv.Itoa(object)), "value": text(strconv.Itoa(r.IntN(2))), "overwrite": tftypes.NewValue(tftypes.Bool, r.IntN(4) > 0),
			}
		},
		check: func(t *testing.T, c *client.Client, object int, arguments map[string]tftypes.Value) error {
			var want string
			if arguments != nil {
				_ = arguments["value"].As(&want)
			}
			return checkEntry(t, c, strconv.Itoa(object), want)
		},
		refusals: []string{"already exists", "and creates another"},
	},
	"gossip_key": {
		objects: 2,
		arguments: func(r *rand.Rand, _ *agent.Agent, object int) map[string]tftypes.Value {
			return map[string]tftypes.Value{
				"key_wo": text(numberedKey(object + 1)), "key_wo_version": text(strconv.Itoa(object)), "require_all": tftypes.NewValue(tftypes.Bool, r.IntN(2) > 0),
			}
		},
		check: func(t *testing.T, c *client.Client, object int, arguments map[string]tftypes.Value) error {
			resp, err := c.ListKeys(t.Context())
			if n := resp.Keys[numberedKey(object+1)]; err != nil || n != map[bool]int{true: 2}[arguments != nil] {
				return fmt.Errorf("%d nodes have key %d (%v)", n, object, err)
			}
			return nil
		},
	},
	"gossip_primary_key": {
		objects: 1,
		arguments: func(*rand.Rand, *agent.Agent, int) map[string]tftypes.Value {
			id, _ := keyid.Of(numberedKey(0))
			return map[string]tftypes.Value{"key_id": text(id)}
		},
		check: func(t *testing.T, c *client.Client, _ int, _ map[string]tftypes.Value) error {
			if resp, err := c.ListKeys(t.Context()); err != nil || resp.Keys[numberedKey(0)] != 2 {
				return fmt.Errorf("the primary key is gone (%v)", err)
			}
			return nil
		},
	},
	"gossip_join": {
		objects: 1,
		arguments: func(_ *rand.Rand, peer *agent.Agent, _ int) map[string]tftypes.Value {
			peers := tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, []tftypes.Value{text(peer.GossipAddr())})
			return map[string]tftypes.Value{"peers": peers, "on_destroy": text(destroyLeave)}
		},
		check: func(t *testing.T, c *client.Client, _ int, arguments map[string]tftypes.Value) error {
			members, err := c.Members(t.Context())
			for _, m := range members {
				if arguments != nil && m.Status != "alive" {
					return fmt.Errorf("%s is %s", m.Name, m.Status)
				}
			}
			return err
		},
		refusals: []string{"Not enough peers could be reached"}, // an agent that has left cannot join
	},
}

// Random sequences of applies for all resources that leave something in the cluster, apart from tags:
// resources are renamed, exchange their objects, and are replaced, with create_before_destroy or without,
// and applies are interrupted. None ends with "Apply complete" while the cluster differs.
func TestHandoverSequences(t *testing.T) {
	t.Parallel()
	seed := number(t, envSeed, 1)
	for name, kind := range resourceKinds {
		for i := range number(t, envSequences, defaultSequences) {
			t.Run(fmt.Sprint(name, "/", seed+i), func(t *testing.T) {
				t.Parallel()
				kind.run(t, name, rand.New(rand.NewPCG(seed+i, 0))) //nolint:gosec // it has to be repeatable
			})
		}
	}
}

func (k resourceKind) run(t *testing.T, name string, r *rand.Rand) {
	agents := agenttest.Cluster(t, "node", 2, func(_ int, cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
	observer := agenttest.Dial(t, agents[1])
	c := sequenceCore(t, name, agents[0].RPCAddr(), r)
	for step := range steps + 1 {
		blocks, arguments := map[string]block{}, make([]map[string]tftypes.Value, k.objects)
		for object, n := range r.Perm(3)[:k.objects] {
			if step < steps && (k.objects == 1 || r.IntN(4) > 0) {
				arguments[object] = k.arguments(r, agents[1], object)
				blocks[strconv.Itoa(n)] = block{arguments: arguments[object], replace: r.IntN(3) == 0, before: r.IntN(4) > 0}
			}
		}
		c.interrupted = r.IntN(3) == 0
		t.Logf("interrupted=%t, state %v: %v", c.interrupted, slices.Sorted(maps.Keys(c.state)), blocks)
		errs := c.apply(blocks)
		if strings.Contains(errs, "interrupted") {
			errs = c.apply(blocks)
		}
		switch {
		case errs == "":
		case slices.ContainsFunc(k.refusals, func(text string) bool { return strings.Contains(errs, text) }):
			t.Log(errs)
			continue
		default:
			t.Fatal("the apply failed:", errs)
		}
		own := observer
		if name == "gossip_entry" { // the other agent gets it later
			own = agenttest.Dial(t, agents[0])
		}
		for object := range k.objects {
			if err := k.check(t, own, object, arguments[object]); err != nil {
				t.Fatal("apply complete, but", err)
			}
		}
	}
}

// If the old and the new resource run at once, each waits for the other, so every order succeeds.
func TestRenameWithOverlap(t *testing.T) {
	t.Parallel()
	for kind, arguments := range map[string]map[string]tftypes.Value{
		"gossip_entry": {"key": text("k"), "value": text("v")},
		"gossip_key":   {"key_wo": text(numberedKey(1)), "key_wo_version": text("1")},
		"gossip_join":  {"on_destroy": text(destroyLeave)},
		"gossip_tags":  {"tags": tftypes.NewValue(tftypes.Map{ElementType: tftypes.String}, map[string]tftypes.Value{"a": text("1")})},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			agents := agenttest.Cluster(t, "node", 2, func(_ int, cfg *agent.Config) { cfg.KeyringFile = agenttest.KeyringFile(t, numberedKey(0)) })
			if kind == "gossip_join" {
				arguments["peers"] = tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, []tftypes.Value{text(agents[1].GossipAddr())})
			}
			c, b := newCore(t, kind, agents[0].RPCAddr()), block{arguments: arguments}
			c.succeeds(b)
			c.overlap, c.handover = true, time.Minute
			for _, name := range []string{"a", "b", "c"} {
				if errs := c.apply(map[string]block{name: b}); errs != "" {
					t.Fatal(errs)
				}
				var errs strings.Builder
				if now, ok := c.read(c.configure(), c.state[name], &errs); !ok || now.value.IsNull() {
					t.Fatalf("the object is gone after the rename to %s: %s", name, &errs)
				}
			}
			agenttest.WaitMembers(t, agents[0], 2, "alive")
		})
	}
}

func TestJoinOfAgentThatHasLeft(t *testing.T) {
	t.Parallel()
	agents := agenttest.Cluster(t, "node", 2, nil)
	c := newCore(t, "gossip_join", agents[0].RPCAddr())
	blocks := map[string]block{"a": {arguments: resourceKinds["gossip_join"].arguments(nil, agents[1], 0)}}
	if errs := c.apply(blocks); errs != "" {
		t.Fatal(errs)
	}
	if err := agenttest.Dial(t, agents[0]).Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if errs := c.apply(blocks); !strings.Contains(errs, "Not enough peers could be reached") {
		t.Errorf("the apply should fail to join; its errors: %q", errs)
	}
}

// Terraform can take any time between reading a resource and planning it.
func TestHandoverWithLatePlan(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "kv-1", nil)
	c := &core{t: t, kind: "gossip_entry", address: a.RPCAddr(), handover: time.Millisecond, rand: rand.New(rand.NewPCG(1, 0)), state: map[string]object{}} //nolint:gosec // it has to be repeatable
	b := block{arguments: map[string]tftypes.Value{"key": text("k"), "value": text("v"), "overwrite": tftypes.NewValue(tftypes.Bool, true)}}
	if errs := c.apply(map[string]block{"stays": b, "goes": b}); errs != "" {
		t.Fatal(errs)
	}
	var errs strings.Builder
	s := c.configure()
	c.read(s, c.state["stays"], &errs)
	goes, _ := c.read(s, c.state["goes"], &errs)
	s = c.configure()
	none := c.dynamic(s, tftypes.NewValue(c.block(s), nil))
	resp, err := s.server.ApplyResourceChange(t.Context(), &tfprotov6.ApplyResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, goes.value), PlannedState: none, Config: none, PlannedPrivate: goes.private,
	})
	if err != nil || c.failed(resp.Diagnostics, &errs) || errs.Len() > 0 {
		t.Fatal(err, errs.String())
	}
	if err := checkEntry(t, agenttest.Dial(t, a), "k", "v"); err != nil {
		t.Error(err)
	}
}
