package haproxy

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestBypassLeavesWeightsToAnInheritedAgentCheck(t *testing.T) {
	t.Parallel()
	main := filepath.Join(t.TempDir(), "haproxy.cfg")
	target := func(options string) config.Target {
		backend := config.Backend{Name: "web", Service: "web", Balance: "roundrobin", Options: options}
		return config.Target{Files: []config.File{{}}, HAProxy: &config.HAProxy{
			Main: main, Runtime: config.Runtime{Socket: "admin.sock"}, Backends: []config.Backend{backend},
		}}
	}
	a := newAdapter(target(""), nil)
	a.Adapter, _ = generic.New(a.cfg, a.renderBackends)

	// Each row changes one input of the same adapter.
	for n, tt := range []struct {
		defaults, options string
		bypassed          bool
	}{
		{"default-server check", "", true},
		{"default-server agent-check", "", false},
		{"", "no-agent-check", true},
	} {
		if tt.defaults == "" {
			a.SetConfig(target(tt.options))
		} else {
			lbtest.Write(t, "", main, "defaults\n"+tt.defaults+"\n")
			if err := os.Chtimes(main, time.Time{}, time.Unix(int64(n+1)*10, 0)); err != nil {
				t.Fatal(err)
			}
		}
		if got := a.Bypassable()["web"]; got != tt.bypassed {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
