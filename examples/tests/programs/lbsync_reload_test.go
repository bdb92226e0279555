package programs_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// gossip-lbsync watches only its services. After a reload it also watches a new one, and does not
// wait for the agent to settle again.
func TestReloadWatchesNewService(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	must(s.Write("agent.json", `{"services": [{"name": "web", "port": 80}, {"name": "db", "port": 5432}]}`))(t)
	lb := startAgent(ctx, t, s, harness.AgentConfig{Name: "lb-1", Args: []string{"-config-file=" + s.Path("agent.json")}})
	must(s.Write("list.tmpl", "{{range .Services}}{{range .Servers}}{{.Port}} {{end}}{{end}}"))(t)
	configure := func(services ...string) {
		text := fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "2s"
}
target "template" "list" {
  services = ["%s"]
  file {
    template = "list.tmpl"
    dest     = "list.txt"
  }
}
`, lb.RPC, strings.Join(services, `", "`))
		for _, name := range services {
			text += fmt.Sprintf("service %q {\n  endpoint { allow_loopback = true }\n}\n", name)
		}
		must(s.Write("lbsync.hcl", text))(t)
	}
	file := func(want string) {
		t.Helper()
		eventually(ctx, t, func() error {
			got, err := os.ReadFile(s.Path("list.txt"))
			if err == nil && strings.TrimSpace(string(got)) != want {
				err = fmt.Errorf("the file is %q, not yet %q", got, want)
			}
			return err
		})
	}
	configure("web")
	lbsync := must(s.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(t)
	file("80")
	settled := func() error {
		r, err := s.Run(ctx, nil, "gossip-lbsync", "status", "-format=json", "-config", "lbsync.hcl")
		if err == nil && (!strings.Contains(r.Stdout, `"connected": true`) || strings.Contains(r.Stdout, `"distrust"`)) {
			err = fmt.Errorf("the view is not trusted: %s%s", r.Stdout, r.Stderr)
		}
		return err
	}
	eventually(ctx, t, settled)
	configure("web", "db")
	if err := lbsync.Signal(syscall.SIGHUP); err != nil {
		t.Skip("no signals here:", err)
	}
	file("5432 80")
	if err := settled(); err != nil {
		t.Error(err)
	}
}
