package decide_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
)

func TestLastServerOfASilentHostIsRemoved(t *testing.T) {
	t.Parallel()
	port := portOf("a")
	gossip := netip.AddrPortFrom(port.Addr(), 7946)

	// A letter lasts a minute, in which the member has failed. Both ports are silent (s), also while the
	// agent is isolated (i), or has forgotten the member (v). Or only the gossip port is silent (g), only
	// that of the service (p), or neither (.).
	for name, tt := range map[string]struct {
		history string
		with    setting
		stays   bool
	}{
		"a dead host":                   {history: "ssssss"},
		"the agent forgets it":          {history: "ssvvvv"},
		"not before five minutes":       {history: "sssss", stays: true},
		"two reboots":                   {history: "ssss.ssss", stays: true},
		"UDP, with a stopped agent":     {history: "pppppppp", stays: true},
		"a stopped agent":               {history: "........", stays: true},
		"a blocked gossip port":         {history: "gggggggg", stays: true},
		"an isolated agent":             {history: "iiiiiiii", stays: true},
		"an isolation does not count":   {history: "ssiissss", stays: true},
		"it stays silent after that":    {history: "iissssss"},
		"a cache keeps its place there": {history: "ssssssss", with: onRing, stays: true},
	} {
		services := web(lax)
		if tt.with != nil {
			tt.with(&services[0])
		}
		d := decide.New(services, map[string]decide.Initial{"web": {Known: true, Last: active("a")}})

		now := start
		for _, state := range tt.history {
			view := decide.View{Members: members("a=failed x y"), Isolated: state == 'i'}
			view.Members[0].Port = gossip.Port()
			view.Members[1].Tags, view.Members[2].Tags = nil, nil
			if state == 'v' {
				view.Members = view.Members[1:]
			}

			for range 10 {
				var silent []netip.AddrPort
				for _, p := range d.Status("web").Probes {
					answers := state == '.' || (state == 'g' && p.Addr == port) || (state == 'p' && p.Addr == gossip)
					if !answers {
						silent = append(silent, p.Addr)
					}
				}
				view.Port = silentPorts(silent...)
				d.Step(now, view, true)
				now = now.Add(6 * time.Second)
			}
			if probes := d.Status("web").Probes; strings.ContainsRune(".p", state) && len(probes) != 1 {
				t.Errorf("%s: although the host answers, the probes are %v", name, probes)
			}
		}
		if st := d.Status("web"); st.Service.HasReady() != tt.stays {
			t.Errorf("%s: got %+v", name, st)
		}
	}
}
