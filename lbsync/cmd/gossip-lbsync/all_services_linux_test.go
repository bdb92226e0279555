package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestTemplateLoopsOverAllServices(t *testing.T) {
	t.Parallel()
	a, dir := agenttest.Start(t, "lb", nil), t.TempDir()
	s := routeSite{client: agenttest.Client(t, a)}
	s.initSite = initSite{T: t, run: dir, agent: a}
	lbtest.Write(t, dir, "t", "{{range .Services}}{{.Name}}={{len .Servers}} {{end}}.")
	s.config = lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`state_dir = "state"
source "gossip" {
  address = %q
  settle  = "100ms"
}
service "*" {
  tags = ["public"]
  endpoint { allow_loopback = true }
}
service "own" {
  tags = ["canary"]
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["*"]
  file {
    template = "t"
    dest     = "list"
  }
}
`, a.RPCAddr()))
	has := func(want string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			if got, err := os.ReadFile(filepath.Join(dir, "list")); string(got) != want+"\n" {
				return fmt.Errorf("the file has %q, want %q: %w", got, want, err)
			}
			return nil
		})
	}

	s.add("web", "public")
	s.add("web+private")
	s.add("db")
	s.prints("web=1 .", "render", "template/list")
	stop := s.launch()
	has("web=1 .")

	// Only a reload reads the template again.
	lbtest.Write(t, dir, "t", "{{ half an edit")
	s.add("own", "public")
	s.add("own+canary", "canary")
	s.add("own+second", "canary")
	s.add(fmt.Sprintf("%064d", 1), "public")
	has("own=2 web=1 .")
	s.reports(api.LevelWarn, "balancer-service-skipped", "0001")

	s.check(s.client.ServiceDeregister(t.Context(), "web"))
	has("own=2 .")
	if left := s.records("service-web*"); len(left) > 0 {
		t.Errorf("the records %q have stayed", left)
	}

	// Without an agent, the saved list stays. Without that list, there is no file.
	stop()
	agenttest.Stop(t, a)
	lbtest.Write(t, dir, "t", "{{range .Services}}{{.Name}}{{end}}")
	stop = s.launch()
	has("own")
	stop()
	s.check(os.Remove(filepath.Join(dir, "list")))
	s.check(os.RemoveAll(s.path("state")))
	s.launch()
	s.prints("the list of services is not known yet", "status")
	if exists(filepath.Join(dir, "list")) {
		t.Error("the file was written without a list of services")
	}
}
