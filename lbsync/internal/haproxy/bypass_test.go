package haproxy

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

func TestBypassLeavesWeightsToAnInheritedAgentCheck(t *testing.T) {
	t.Parallel()
	p := pools(serverAt("a", "127.0.0.1:1"))
	set := p.Services["web"]
	set.Bypassed = []string{"a"}
	p.Services["web"] = set

	for _, tt := range []struct {
		defaults, options string
		bypassed          bool
	}{
		{"default-server check", "", true},
		{"default-server agent-check", "", false},
		{"default-server agent-check", "no-agent-check", true},
	} {
		backend := config.Backend{Name: "web", Service: "web", Options: tt.options}
		a := newAdapter(config.Target{HAProxy: &config.HAProxy{Backends: []config.Backend{backend}}}, nil)
		a.main.defaults = conf.Defaults(conf.Parse("defaults\n" + tt.defaults + "\n"))
		if text := string(a.renderBackends(p)); strings.Contains(text, " weight 0") != tt.bypassed {
			t.Errorf("with %q and %q, the file is\n%s", tt.defaults, tt.options, text)
		}
	}
}
