package setup

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// The manual shows what init writes. Users copy it for services that they set up by hand.
func TestManualHasDefaults(t *testing.T) {
	t.Parallel()
	r := Request{Name: "web", Service: "web"}
	backend, _ := backendBlock(r, conf.Section{}, nil)
	for name, servers := range map[string]string{"haproxy.md": backend, "nginx.md": upstreamBlock(r)} {
		page, err := os.ReadFile("../../../docs/reference/lbsync/" + name)
		for _, block := range []string{serviceBlock(r.Service, modeHTTP), servers} {
			if !strings.Contains(string(page), block) {
				t.Errorf("%s lacks (%v):\n%s", name, err, block)
			}
		}
	}
}
