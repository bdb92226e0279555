//go:build long

package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/selfcheck"
)

// This takes real time, because virtual time stands still while a goroutine waits for a mutex.
func TestBlockedPartIsNamed(t *testing.T) {
	if testing.Short() {
		t.Skip("waits 30 s")
	}
	t.Parallel()
	blocked, release := context.WithCancel(t.Context())
	defer release()
	agents := map[string]*Agent{}
	for _, part := range []string{"store", "view", "catalog", "registry", "core", "DNS zone"} {
		const anyPort = "127.0.0.1:0"
		cfg := config.Default()
		cfg.NodeName, cfg.DataDir = "a", t.TempDir()
		cfg.Bind, cfg.RPCAddr, cfg.HTTPAddr, cfg.DNSAddr = anyPort, anyPort, anyPort, anyPort
		a, err := New(cfg, Options{})
		if err == nil {
			err = a.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Stop(context.Background()) })
		agents[part] = a
		go blockPart(a, part, func() { <-blocked.Done() })
	}
	awaitReadiness := func(a *Agent, want string) {
		harness.Within(t, 2*time.Minute, 200*time.Millisecond, func() error {
			resp, err := (&http.Client{Timeout: 10 * time.Second}).Get(fmt.Sprintf("http://%v/readyz", a.HTTPAddr()))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if body, _ := io.ReadAll(resp.Body); !strings.HasPrefix(fmt.Sprintf("%d %s", resp.StatusCode, body), want) {
				return fmt.Errorf("/readyz: %s, want %s", body, want)
			}
			return nil
		})
	}
	for part, a := range agents {
		awaitReadiness(a, "503 this agent hangs: its "+part)
		cl, err := client.Dial(t.Context(), client.Config{Addr: a.RPCAddr()})
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := cl.Doctor(t.Context(), api.DoctorRequest{}); resp.Healthy || !strings.Contains(fmt.Sprint(resp.Local), "its "+part) {
			t.Errorf("%s: the doctor reports %v, %v", part, resp, err)
		}
		if part == "registry" { // the statistics do not wait for it
			if stats, err := cl.Stats(t.Context()); stats[api.StatsWaits]["hang"] == "" || stats["gossip"][api.StatWatch] == "" {
				t.Errorf("the statistics are %v, %v", stats, err)
			}
		}
		_ = cl.Close()
		harness.Eventually(t, harness.That("the stacks show the place", func() bool {
			stacks, _ := os.ReadFile(filepath.Join(a.dataDir, selfcheck.StacksFile))
			return strings.Contains(string(stacks), "blockPart")
		}))
	}
	release()
	for _, a := range agents {
		awaitReadiness(a, "200 ok")
	}
}
