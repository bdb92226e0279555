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
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// Updates continue after a refused reload, and after the token was replaced without a reload.
func TestTokenChanges(t *testing.T) {
	lbtest.WineLacks(t, "socket(AF_UNIX)")
	dir := t.TempDir()
	allow := func(secret string) string {
		lbtest.Write(t, dir, "token", secret+"\n")
		path := lbtest.Write(t, dir, "tokens", fmt.Sprintf("%s?key=note&level=read&service=web none %x\n", secret, sha256.Sum256([]byte(secret))))
		if err := os.Chmod(path, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	a := agenttest.Start(t, "tokens-1", func(cfg *agent.Config) { cfg.TokensFile = allow("first") })
	lbtest.Write(t, dir, "t", `{{range ready .Services.web}}{{.Port}}{{end}} {{entryOr "note" ""}}`)
	settings := fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address  = %q
  key_file = "token"
  settle   = "100ms"
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["web"]
  file {
    template = "t"
    dest     = "list"
  }
}
`, a.RPCAddr())
	path := lbtest.Write(t, dir, "lbsync.hcl", settings)
	ctx, stop := context.WithCancel(context.Background())
	var log output
	done := make(chan int)
	go func() { done <- execute(ctx, []string{"run", "-config", path}, &log, &log) }()
	t.Cleanup(func() {
		stop()
		<-done
	})
	follows := func(port string) {
		t.Helper()
		if err := agenttest.Client(t, a).UpdateTags(ctx, map[string]string{"svc:web": port}, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := agenttest.Client(t, a).KVWrite(ctx, api.KVWrite{Key: "note", Value: []byte(port)}); err != nil {
			t.Fatal(err)
		}
		lbtest.Eventually(t, func() error {
			if data, _ := os.ReadFile(filepath.Join(dir, "list")); string(data) != port+" "+port+"\n" {
				return fmt.Errorf("the file holds %q, want %s twice; log:\n%s", data, port, log.String())
			}
			return nil
		})
	}
	follows("81")

	lbtest.Write(t, dir, "lbsync.hcl", settings+`service "api" {}`)
	if r := command(ctx, "reload", "-config", path); r.code != exitError || !strings.Contains(r.stderr, `"api"`) {
		t.Errorf("got %+v", r)
	}
	follows("82")

	allow("second")
	agenttest.Poll(t, "the end of the first token", func() bool { return strings.Count(log.String(), "connected to the agent") > 3 }, log.String)
	follows("83")
}

// An agent with default_level = "discover" registers no load balancer without a token.
func TestRefusedRegistration(t *testing.T) {
	lbtest.WineLacks(t, "socket(AF_UNIX)")
	dir := t.TempDir()
	tokens := lbtest.Write(t, dir, "tokens", fmt.Sprintf("edge read %x\n", sha256.Sum256([]byte("secret"))))
	if err := os.Chmod(tokens, 0o600); err != nil {
		t.Fatal(err)
	}
	a := agenttest.Start(t, "discover-1", func(cfg *agent.Config) { cfg.TokensFile, cfg.DefaultLevel = tokens, "discover" })
	lbtest.Write(t, dir, "t", `{{range ready .Services.web}}{{.Port}}{{end}}`)
	lbtest.Write(t, dir, "token", "secret")
	configure := func(key string) string {
		return lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "100ms"
  %s
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["web"]
  file {
    template = "t"
    dest     = "list"
  }
}
`, a.RPCAddr(), key))
	}
	path := configure("")
	ctx, stop := context.WithCancel(context.Background())
	var log output
	done := make(chan int)
	go func() { done <- execute(ctx, []string{"run", "-config", path}, &log, &log) }()
	t.Cleanup(func() {
		stop()
		<-done
	})

	for _, port := range []string{"81", "82"} {
		if err := agenttest.Client(t, a).UpdateTags(ctx, map[string]string{"svc:web": port}, nil); err != nil {
			t.Fatal(err)
		}
		lbtest.Eventually(t, func() error {
			if data, _ := os.ReadFile(filepath.Join(dir, "list")); strings.TrimSpace(string(data)) != port {
				return fmt.Errorf("the file holds %q, want %s; log:\n%s", data, port, log.String())
			}
			return nil
		})
	}
	awaitStatus := func(code int, refused bool) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			r := command(ctx, "status", "-check", "-config", path)
			if r.code != code || strings.Contains(r.stdout, "set source.key_file") != refused {
				return fmt.Errorf("got %+v", r)
			}
			return nil
		})
	}
	awaitStatus(exitError, true)

	if r := command(ctx, "reload", "-config", configure(`key_file = "token"`)); r.code != exitOK {
		t.Fatalf("got %+v", r)
	}
	awaitStatus(exitOK, false)
}
