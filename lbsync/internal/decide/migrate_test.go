package decide_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func TestUpgradeKeepsRing(t *testing.T) {
	t.Parallel()
	const capped, scaled = "a:200 b:256 c:256", "a:85 b:170 c:256"
	ring := func(s pool.Service) string {
		var words []string
		for _, srv := range s.Servers {
			words = append(words, fmt.Sprint(srv.DNSLabel, ":", srv.Weight))
		}
		return strings.Join(words, " ")
	}
	for _, tt := range []struct {
		name                   string
		first, ring            bool // saved by the first release; used by twemproxy
		setting, members, want string
	}{
		{"first release", true, true, "", "a b c", capped},
		{"first release, with a failed server", true, true, "", "a b c=failed", capped},
		{"first release, with a draining server", true, true, "", "a b c d+drain", capped},
		{"first release, without twemproxy", true, false, "", "a b c", scaled},
		{"first release, with a setting", true, true, "scale", "a b c", scaled},
		{"second release", false, true, "", "a b c", scaled},
		{"second release, with a setting", false, true, "cap", "a b c", capped},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg, list := web(graceful), members(tt.members)
			cfg[0].Spec.Ring, cfg[0].Spec.HighWeights = tt.ring, tt.setting
			kept, running := active("a b c d"), scaled
			kept.Instances[3].State, kept.Instances[3].Since = pool.Draining, start
			kept.Instances = kept.Instances[:len(list)]
			for n := range list {
				list[n].Tags["svc:web"] += fmt.Sprint(",w=", 200*(n%3+1))
				s := &kept.Instances[n].Server
				if s.Weight = []uint16{85, 170, 256}[n%3]; tt.first {
					s.Member, s.DNSLabel, s.Weight, running = "", "", []uint16{200, 256, 256}[n%3], capped
				}
			}
			for run := range 2 {
				d := decide.New(cfg, map[string]decide.Initial{"web": {Last: kept, Known: true}})
				if got := ring(d.Known()[0].Service); got != running {
					t.Errorf("run %d, before the agent answers: %s, want %s", run, got, running)
				}
				st, _ := d.Step(start.Add(time.Second), decide.View{Members: list}, true)
				if running = ring(st[0].Service); running != tt.want {
					t.Errorf("run %d: %s, want %s", run, running, tt.want)
				}
				data, _ := json.Marshal(d.Kept("web"))
				kept = decide.Kept{}
				if err := json.Unmarshal(data, &kept); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
