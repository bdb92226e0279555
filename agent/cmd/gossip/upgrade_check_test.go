package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// TestCheckFindsSwitchThatUpgradeTurnsOff runs the check of the package beside agents of several versions.
func TestCheckFindsSwitchThatUpgradeTurnsOff(t *testing.T) {
	t.Parallel()
	const off, on = "enable_script_checks = false", "enable_script_checks = true"
	for name, tt := range map[string]struct {
		running string // its version; "": no agent
		level   string // its default_level
		secret  string // rpc_auth
		second  string
		code    int
	}{
		"an upgrade":                  {running: "v0.10.0", second: off, code: 1},
		"an upgrade with rpc_auth":    {running: "v0.10.0", secret: "s", second: off, code: 1},
		"an upgrade without a change": {running: "v0.10.0", second: on},
		"a reload":                    {running: "v0.11.0-dev", second: off},
		"a reload with rpc_auth":      {running: "v1.0.0", secret: "s", second: off},
		"an agent that hides it":      {running: "v0.10.0", level: "none", second: off, code: 1},
		"a first start":               {second: off},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rpc := loopback.Addr(t)
			if tt.running != "" {
				cfg := agenttest.Config("running")
				cfg.DefaultLevel = tt.level
				cfg.RPCAuth = agent.Secret(tt.secret)
				a, err := agent.New(cfg, agent.Options{Version: tt.running})
				if err == nil {
					err = a.Start(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				defer agenttest.Stop(t, a)
				rpc = a.RPCAddr()
			}

			dir := t.TempDir()
			for file, text := range map[string]string{"1.hcl": on + "\nrpc_auth = \"" + tt.secret + `"`, "2.hcl": tt.second} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			r := runProgram(t, "gossip", "agent", "-check", "-config-dir="+dir, "-data-dir=", "-rpc-addr="+rpc)
			namesBoth := strings.Contains(r.stderr, "1.hcl' line 1") && strings.Contains(r.stderr, "2.hcl' line 1")
			if r.code != tt.code || namesBoth != (tt.code == 1) {
				t.Errorf("got %+v, want the exit code %d", r, tt.code)
			}
		})
	}
}
