package storesync

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

func TestReadiness(t *testing.T) {
	t.Parallel()
	// Each step is a word, followed by the name of a member where it needs one.
	for steps, want := range map[string]string{
		"wait":                                                 "ready",
		"serf:a":                                               "ready",
		"serf:a:joining":                                       "loading",
		"serf:a:joining wait::joining":                         "ready",
		"alive:a":                                              "loading",
		"alive:a alive:b complete:a":                           "ready",
		"alive:a alive:b partial:a":                            "loading",
		"alive:a alive:b partial:a partial:b":                  "ready",
		"alive:a alive:b partial:a silent:b":                   "loading",
		"alive:a partial:a":                                    "ready",
		"join:a partial:a:joining":                             "loading",
		"join:a partial:a:joining wait::joining":               "ready",
		"alive:a failed:a":                                     "loading",
		"alive:a failed:a wait":                                "ready",
		"wait alive:a":                                         "ready",
		"wait join:a wait":                                     "loading",
		"alive:a complete:a join:b":                            "ready",
		"alive:a complete:a silent:a silent:a":                 "ready",
		"alive:a complete:a silent:a wait silent:a":            "stalled",
		"alive:a complete:a silent:a wait silent:a failed:a":   "ready",
		"alive:a complete:a silent:a wait silent:a complete:a": "ready",
		"alive:a alive:b complete:a silent:a wait silent:a":    "ready",
		"alive:a alive:b partial:a failed:b":                   "loading",
	} {
		r, now, members := newReadiness("self"), time.Now(), map[string]*view.Member{}
		var c view.Confidence
		for step := range strings.FieldsSeq(steps) {
			switch what, name, _ := strings.Cut(strings.TrimSuffix(step, ":joining"), ":"); what {
			case "wait":
				now = now.Add(time.Minute)
			case "serf":
				members[name] = &view.Member{Name: name, Status: view.StatusAlive}
			case "alive", "join":
				members[name] = &view.Member{Name: name, Status: view.StatusAlive, DelegateMax: view.GossipVersion}
			case "failed":
				members[name].Status = view.StatusFailed
			default:
				err := map[string]error{"silent": peer.ErrNoAnswer}[what]
				r.compared(now, slices.Collect(maps.Values(members)), name, kv.Compared{Partial: what == "partial"}, false, false, err)
			}
			c = view.Confidence{Confidence: api.Confidence{Synced: true}}
			list := slices.Collect(maps.Values(members))
			r.enter(ready.Waits(now, list, ready.Search{Joins: strings.Count(step, "join")}, r.observe(now, list, nil), &c))
		}
		if c.Synced == (want == "loading") || c.Isolated != (want == "stalled") {
			t.Errorf("%s: got %+v, want %s", steps, c.Confidence, want)
		}
	}
}
