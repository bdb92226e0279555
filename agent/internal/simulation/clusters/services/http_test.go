package services

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// get returns the body of a request to the agent.
func get(t *testing.T, a *node.Agent, path string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+a.HTTPAddr().String()+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %d %s, %v", path, resp.StatusCode, body, err)
	}
	return string(body)
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "n1", func(cfg *agent.Config) {
		cfg.HTTPAddr, cfg.DNSAddr, cfg.DataDir = "127.0.0.1:0", "127.0.0.1:0", t.TempDir()
		cfg.Tags = map[string]string{"role": "web", "port": "80"}
	})
	for path, want := range map[string]string{
		"/readyz": "ok", "/v1/health/service/web?passing": `"Port":80`, "/v1/agent/self": `"NodeName":"n1"`, "/v1/gossip/view": `"node":"n1"`,
		"/metrics": "gossip_mass_start 0",
	} {
		if got := get(t, a, path); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}

	docs, err := os.ReadFile(filepath.Join("../../../../../docs", "reference/agent/monitoring.md"))
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`(?m)^# TYPE (\S+)`).FindAllStringSubmatch(get(t, a, "/metrics"), -1)
	if len(names) < 20 {
		t.Errorf("got %d metrics, want at least 20", len(names))
	}
	for _, name := range names {
		if !strings.HasPrefix(name[1], "gossip_dns_") && !strings.HasPrefix(name[1], "go_") && !strings.Contains(string(docs), "`"+name[1]) {
			t.Errorf("docs/reference/agent/monitoring.md does not explain %s", name[1])
		}
	}
}

// One certificate serves HTTPS and RPC.
func TestTLS(t *testing.T) {
	t.Parallel()
	cert, key, trusting := certificate.Files(t)
	var https, rpc string
	nodetest.Start(t, "n1", func(cfg *agent.Config) {
		https, rpc = loopback.Addr(t), loopback.Addr(t)
		cfg.HTTPSAddr, cfg.RPCTLSAddr, cfg.TLSCert, cfg.TLSKey = https, rpc, cert, key
	})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+https+"/healthz", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: trusting}}).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	c, err := client.Dial(t.Context(), client.Config{Addr: rpc, Dialer: (&tls.Dialer{Config: trusting}).DialContext})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if members, err := c.Members(t.Context()); err != nil || len(members) != 1 {
		t.Errorf("members over TLS: got %v, %v, want one", members, err)
	}
}

// A change that cannot be saved takes effect, but no protocol confirms it.
func TestUnsavedChanges(t *testing.T) {
	t.Parallel()
	var dir, rpc string
	a := nodetest.Start(t, "n1", func(cfg *agent.Config) {
		cfg.HTTPAddr, cfg.RPCAddr, cfg.DataDir = "127.0.0.1:0", loopback.Addr(t), t.TempDir()
		dir, rpc = cfg.NodeDir(), cfg.RPCAddr
	})
	if err := os.MkdirAll(filepath.Join(dir, "services.json", "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	const want = "a restart of the agent would lose it"
	for _, path := range []string{
		"service/register", "check/register", "check/warn/web", "check/deregister/web", "service/maintenance/web?enable=true",
	} {
		definition := `{"name":"web","ttl":"1m"}`
		if path == "service/register" {
			definition = `{"name":"web"}`
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+a.HTTPAddr().String()+"/v1/agent/"+path, strings.NewReader(definition))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); resp.StatusCode != http.StatusInternalServerError || !strings.Contains(string(body), want) {
			t.Errorf("%s: got %d %s, %v", path, resp.StatusCode, body, err)
		}
	}
	waitServices(t, a, "n1", "web maintenance")
	c, err := client.Dial(t.Context(), client.Config{Addr: rpc})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web"}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("RPC: got %v", err)
	}
	waitServices(t, a, "n1", "web passing")
}
