package statuscmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

func TestWhyExplainsTheZone(t *testing.T) {
	t.Parallel()
	const all = ", so this host uses all zones."
	lines := map[string]string{
		"the own zone suffices":                          "Zone a has enough instances (2, and it needs 2), so this host uses only these.",
		"the own zone has too few instances":             "Zone a has 1 of the 2 instances that it needs" + all,
		"a backup in the own zone waits":                 "No instance in zone a gets traffic" + all,
		"a flapping instance is no capacity of its zone": "No instance in zone a is steady" + all,
		"an invalid minimum from an old agent":           "In zone a, gossip-prefer-zone is missing or invalid for 1 of the instances" + all,
		"a host without a zone":                          "This host has no tag zone, so it uses all zones.",
	}
	for _, s := range situation.All() {
		if s.Tag != "" { // the command has no filter
			continue
		}
		r := serviceReport{Instances: describe.DecideServices(s.Members, situation.Service)}
		r.Zone = newZoneReport("n1", s.Members, r.Instances)
		if text := r.text(output.Style{}); r.Zone.Preferred != s.PrefersZone || !strings.Contains(text, lines[s.Name]+"\n") {
			t.Errorf("%s: got %+v and\n%s", s.Name, r.Zone, text)
		}
		delete(lines, s.Name)
	}
	if len(lines) > 0 {
		t.Errorf("no situation has these names: %q", lines)
	}
}
