package provider

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// These environment variables of TestTagsSequences and TestHandoverSequences set the number of
// sequences, the seed of the first, and with 1 that the changes of an apply overlap.
const (
	envSequences     = "GOSSIP_TEST_SEQUENCES"
	envSeed          = "GOSSIP_TEST_SEED"
	envOverlap       = "GOSSIP_TEST_OVERLAP"
	defaultSequences = 8
	steps            = 6
)

func number(t *testing.T, name string, absent uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return absent
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// sequenceCore returns a core for random sequences.
func sequenceCore(t *testing.T, kind, address string, random *rand.Rand) *core {
	c := newCore(t, kind, address)
	c.rand = random
	c.overlap = number(t, envOverlap, 0) == 1
	if c.overlap { // otherwise, nothing can happen while a resource waits
		c.handover = 200 * time.Millisecond
	}
	return c
}

// Random sequences of applies against real agents: resources are renamed, get other keys of for_each, are replaced, with
// create_before_destroy or without, and have null elements; two configurations set the same tags; people change tags, agents
// restart or are down, and applies are interrupted. None ends with "Apply complete" while the cluster differs.
func TestTagsSequences(t *testing.T) {
	t.Parallel()
	seed := number(t, envSeed, 1)
	for i := range number(t, envSequences, defaultSequences) {
		t.Run(strconv.FormatUint(seed+i, 10), func(t *testing.T) {
			t.Parallel()
			t.Logf("to repeat: %s=%d %s=1 %s=%s", envSeed, seed+i, envSequences, envOverlap, os.Getenv(envOverlap))
			s := newSequence(t, rand.New(rand.NewPCG(seed+i, 0))) //nolint:gosec // it has to be repeatable
			for range steps {
				s.step()
			}
			s.end()
		})
	}
}

// sequence is a cluster of two agents, and two configurations with tags of the first.
type sequence struct {
	t       *testing.T
	rand    *rand.Rand
	cfg     agent.Config
	agent   *agent.Agent // nil while it is down
	other   *agent.Agent
	configs []*core
	log     []string
}

func newSequence(t *testing.T, random *rand.Rand) *sequence {
	s := &sequence{t: t, rand: random, other: agenttest.Start(t, "other", nil), cfg: agenttest.Config("web")}
	s.cfg.Bind, s.cfg.RPCAddr = loopback.Addr(t), loopback.Addr(t)
	s.cfg.Tags = map[string]string{"dc": "east"}
	s.cfg.StartJoin = []string{s.other.GossipAddr()}
	s.start()
	for range 2 {
		s.configs = append(s.configs, sequenceCore(t, "gossip_tags", s.cfg.RPCAddr, random))
	}
	t.Cleanup(func() {
		t.Log(strings.Join(s.log, "\n"))
	})
	return s
}

func (s *sequence) start() {
	s.agent = agenttest.Start(s.t, s.cfg.NodeName, func(cfg *agent.Config) { *cfg = s.cfg })
}

func (s *sequence) note(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf(format, args...))
}

// step may change or restart the agent, and then applies a new version of one configuration.
func (s *sequence) step() {
	switch s.rand.IntN(8) {
	case 0:
		s.note("the agent restarts")
		agenttest.Stop(s.t, s.agent)
		s.start()
	case 1:
		set := map[string]string{s.key(): "by-hand"}
		s.note("somebody sets %v", set)
		if err := agenttest.Dial(s.t, s.agent).UpdateTags(s.t.Context(), set, nil); err != nil {
			s.t.Fatal(err)
		}
	case 2:
		s.note("the agent is down")
		agenttest.Stop(s.t, s.agent)
		if errs := s.apply(0, s.blocks(0)); errs == "" && len(s.configs[0].state) > 0 {
			s.t.Error("an apply without an agent was complete")
		}
		s.start()
	}
	i := s.rand.IntN(len(s.configs))
	s.configs[i].interrupted = s.rand.IntN(4) == 0
	blocks := s.blocks(i)
	// If the reason of a failure is gone, the next apply succeeds.
	for try := 0; ; try++ {
		errs := s.apply(i, blocks)
		switch {
		case errs == "":
			s.compare(blocks)
			return
		case strings.Contains(errs, "Two resources set the same tag"), strings.Contains(errs, "already exist with another value"):
			return
		case try == 3:
			s.t.Fatalf("the apply fails again and again: %s", errs)
		case !strings.Contains(errs, "interrupted"):
			s.t.Errorf("the apply failed: %s", errs)
		}
	}
}

func (s *sequence) apply(i int, blocks map[string]block) string {
	var description []string
	for _, name := range slices.Sorted(maps.Keys(blocks)) {
		b := blocks[name]
		description = append(description, fmt.Sprintf("%s%v replace=%t before=%t", name, s.tags(b), b.replace, b.before))
	}
	s.note("configuration %d, interrupted=%t: %s", i, s.configs[i].interrupted, strings.Join(description, ", "))
	errs := s.configs[i].apply(blocks)
	for name, b := range blocks {
		b.replace = false
		blocks[name] = b
	}
	s.note("  tags %v, errors %q", agenttest.Tags(s.agent), errs)
	return errs
}

func (s *sequence) key() string { return []string{"a", "b", "c", "dc"}[s.rand.IntN(4)] }

// blocks returns a configuration. Each tag is in one of a few resources, and rarely in two.
func (s *sequence) blocks(i int) map[string]block {
	tags := map[string]map[string]tftypes.Value{}
	for _, key := range []string{"a", "b", "c", "dc", "own" + strconv.Itoa(i)} {
		if s.rand.IntN(3) == 0 {
			continue
		}
		times := 1
		if s.rand.IntN(20) == 0 {
			times = 2
		}
		for range times {
			name := []string{"one", "renamed", "each[0]", `each["x"]`}[s.rand.IntN(4)]
			if tags[name] == nil {
				tags[name] = map[string]tftypes.Value{}
			}
			value := tftypes.NewValue(tftypes.String, nil)
			if s.rand.IntN(6) > 0 {
				value = text([]string{"1", "1", "2"}[s.rand.IntN(3)])
			}
			tags[name][key] = value
		}
	}
	overwrite := s.rand.IntN(4) > 0
	blocks := map[string]block{}
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		blocks[name] = block{replace: s.rand.IntN(4) == 0, before: s.rand.IntN(2) == 0, arguments: map[string]tftypes.Value{
			"tags":      tftypes.NewValue(tftypes.Map{ElementType: tftypes.String}, tags[name]),
			"overwrite": tftypes.NewValue(tftypes.Bool, overwrite),
		}}
	}
	return blocks
}

// tags returns the tags of a resource, with the word null for null.
func (s *sequence) tags(b block) map[string]string {
	s.t.Helper()
	var set map[string]tftypes.Value
	if err := b.arguments["tags"].As(&set); err != nil {
		s.t.Fatal(err)
	}
	tags := map[string]string{}
	for key, value := range set {
		text := "null"
		if !value.IsNull() {
			if err := value.As(&text); err != nil {
				s.t.Fatal(err)
			}
		}
		tags[key] = text
	}
	return tags
}

// compare fails the test if the cluster differs from a configuration that was applied.
func (s *sequence) compare(blocks map[string]block) {
	s.t.Helper()
	want := map[string]string{}
	for _, b := range blocks {
		for key, value := range s.tags(b) {
			if value != "null" {
				want[key] = value
			}
		}
	}
	differs := func(members []api.Member) string {
		for _, m := range members {
			if m.Name != s.cfg.NodeName {
				continue
			}
			for key, value := range want {
				if m.Tags[key] != value {
					return fmt.Sprintf("the tag %s is %q, want %q", key, m.Tags[key], value)
				}
			}
			if m.Tags["dc"] == "" {
				return "the tag dc of the agent's configuration is gone"
			}
			return ""
		}
		return "the node is not a member"
	}
	if difference := differs(s.members(agenttest.Dial(s.t, s.agent))); difference != "" {
		s.t.Fatal("apply complete, but", difference)
	}
	observer := agenttest.Dial(s.t, s.other)
	agenttest.Poll(s.t, "the other agent sees the tags", func() bool { return differs(s.members(observer)) == "" },
		func() string { return differs(s.members(observer)) })
}

func (s *sequence) members(c *client.Client) []api.Member {
	members, err := c.Members(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return members
}

// end destroys everything. Only tags that existed before are left, and those in warnings of the
// provider.
func (s *sequence) end() {
	for i := range s.configs {
		s.configs[i].interrupted = false
		if errs := s.apply(i, nil); errs != "" {
			s.t.Error("destroying failed:", errs)
		}
	}
	tags := maps.Clone(agenttest.Tags(s.agent))
	if tags["dc"] == "" {
		s.t.Error("the tag dc of the agent's configuration is gone")
	}
	for key, value := range tags {
		// After a warning in an earlier apply, the tag counts as changed by something else.
		warned := strings.Contains(s.configs[0].warnings.String()+s.configs[1].warnings.String(), key+"="+value)
		if key != "dc" && value != "by-hand" && !warned {
			s.t.Errorf("%s=%s was left without a warning", key, value)
		}
	}
}
