//go:build unix && long

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// With create_before_destroy, Terraform restores the old resource unless a failed one is saved.
func TestReturnAfterAFailedEventOrQuery(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	a := agenttest.Start(t, "n1", func(cfg *agent.Config) {
		for _, name := range []string{"user:wait", "user:gate", "user:end", "query:install"} {
			cfg.EventHandlers = append(cfg.EventHandlers,
				fmt.Sprintf(`%s=v=$(cat); printf '%%s ' "$v" >>%s/%[1]s; [ "$v" != bad ] && echo ok`, name, w.Dir))
		}
		cfg.EventHandlers = append(cfg.EventHandlers, "query:echo=cat")
	})
	w.Write(t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
variable "release" {}
resource "gossip_event" "wait" {
  name       = "wait"
  payload    = var.release
  wait       = {}
  on_destroy = { name = "end", payload = var.release }
}
resource "gossip_event" "gate" {
  name    = "gate"
  payload = var.release
  gate    = { query = "echo", payload = var.release, expect = "v1", timeout = "1ms", query_timeout = "1m" }
}
resource "gossip_query" "install" {
  name          = "install"
  payload       = var.release
  min_responses = 1
  query_timeout = var.release == "bad" ? "2s" : "1m"
}
resource "terraform_data" "dependent" {
  depends_on = [gossip_event.wait, gossip_event.gate, gossip_query.install]
  lifecycle { create_before_destroy = true }
}
`, a.RPCAddr()))
	for _, release := range []string{"v1", "bad", "v1"} {
		out, err := w.Try(t, "apply", "-auto-approve", "-var", "release="+release)
		if (err != nil) != (release == "bad") || strings.Contains(out, "No changes") || strings.Contains(out, "Error: Provider") {
			t.Fatalf("%s: %v\n%s", release, err, out)
		}
	}
	w.Run(t, "plan", "-detailed-exitcode", "-var", "release=v1")
	for name, want := range map[string]string{"user:wait": "v1 bad v1 ", "user:gate": "v1 bad v1 ", "query:install": "v1 bad v1 ", "user:end": "v1 "} {
		runs := func() string { text, _ := os.ReadFile(filepath.Join(w.Dir, name)); return string(text) }
		agenttest.Poll(t, name+" has run with "+want, func() bool { return runs() == want }, runs)
	}
}
