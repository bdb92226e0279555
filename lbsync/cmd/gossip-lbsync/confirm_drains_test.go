package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// listSettings writes the settings of a template target for the service web, with one more line.
func listSettings(t *testing.T, dir string, a *agent.Agent, line string) (path string) {
	lbtest.Write(t, dir, "t", `{{range ready .Services.web}}{{.Port}}{{end}}`)
	return lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "100ms"
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["web"]
  %s
  file {
    template = "t"
    dest     = "list"
  }
}
`, a.RPCAddr(), line))
}

// runUntilStopped runs the daemon, at most until the test ends.
func runUntilStopped(t *testing.T, path string) (log *output, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	log = new(output)
	done := make(chan struct{})
	go func() {
		defer close(done)
		execute(ctx, []string{"run", "-config", path}, log, log)
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return log, stop
}

// The agent remembers a load balancer that has stopped, so only a new announcement ends the waits.
func TestConfirmDrainsReplacesTheAnnouncement(t *testing.T) {
	lbtest.WineLacks(t, "socket(AF_UNIX)")
	dir := t.TempDir()
	a := agenttest.Start(t, "list-1", nil)
	c := agenttest.Client(t, a)
	awaitUsers := func(want int) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			list, err := c.KVList(t.Context(), "_balancer/", true)
			users := 0
			for _, e := range list {
				users += strings.Count(string(e.Value), `"services":["web"]`)
			}
			if users != want {
				return fmt.Errorf("%d load balancers announce web, want %d", users, want)
			}
			return err
		})
	}

	_, stop := runUntilStopped(t, listSettings(t, dir, a, ""))
	awaitUsers(1)
	stop()

	path := listSettings(t, dir, a, "confirm_drains = false")
	runUntilStopped(t, path)
	awaitUsers(0)

	for users, line := range []string{"confirm_drains = false", "confirm_drains = true"} {
		listSettings(t, dir, a, line)
		if r := command(t.Context(), "reload", "-config", path); r.code != exitOK {
			t.Fatalf("got %+v", r)
		}
		awaitUsers(users)
	}
}

// No update waits for this process anyway, so it is no fault that the agent does not register it.
func TestWithoutConfirmationsNoTokenIsNeeded(t *testing.T) {
	lbtest.WineLacks(t, "socket(AF_UNIX)")
	dir := t.TempDir()
	tokens := lbtest.Write(t, dir, "tokens", fmt.Sprintf("edge read %x\n", sha256.Sum256([]byte("secret"))))
	if err := os.Chmod(tokens, 0o600); err != nil {
		t.Fatal(err)
	}
	a := agenttest.Start(t, "discover-2", func(cfg *agent.Config) { cfg.TokensFile, cfg.DefaultLevel = tokens, "discover" })
	if err := agenttest.Client(t, a).UpdateTags(t.Context(), map[string]string{"svc:web": "81"}, nil); err != nil {
		t.Fatal(err)
	}

	path := listSettings(t, dir, a, "confirm_drains = false")
	log, _ := runUntilStopped(t, path)
	lbtest.Eventually(t, func() error {
		data, _ := os.ReadFile(filepath.Join(dir, "list"))
		if r := command(t.Context(), "status", "-check", "-config", path); r.code != exitOK || string(data) != "81\n" {
			return fmt.Errorf("got %+v, and the file %q", r, data)
		}
		return nil
	})
	if strings.Contains(log.String(), "do not wait") {
		t.Errorf("the log has an error:\n%s", log)
	}
}
