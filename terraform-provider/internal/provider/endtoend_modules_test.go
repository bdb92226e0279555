package provider

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// patience is the timeout of each wait.
const patience = time.Minute

// module creates a workspace for a module of this repository.
func module(t *testing.T, name string, env ...string) *workspace {
	t.Helper()
	w := newWorkspace(t, env...)
	if err := os.CopyFS(w.Dir, os.DirFS(filepath.Join(modules, name))); err != nil {
		t.Fatal(err)
	}
	w.Run(t, "init")
	return w
}

// This runs the tests of the modules against gossip agents.
func TestModulesForReal(t *testing.T) {
	t.Parallel()
	const key = "MDEyMzQ1Njc4OTAxMjM0NQ=="
	waves := []string{"canary", "rest"}
	cluster := agenttest.Cluster(t, "web", 2, func(i int, cfg *agent.Config) {
		cfg.KeyringFile = agenttest.KeyringFile(t, key)
		cfg.Tags = map[string]string{"svc:web": "8080", "wave": waves[i]}
		cfg.EventHandlers = []string{"user:deploy=true", "query:release=printf v1"}
	})
	address := "GOSSIP_RPC_ADDR=" + cluster[0].RPCAddr()
	t.Run("rolling-deploy", func(t *testing.T) {
		t.Parallel()
		w := module(t, "rolling-deploy", address)
		if out := w.Run(t, "test", "-filter=tests/real.tftest.hcl"); !strings.Contains(out, "1 passed, 0 failed") {
			t.Errorf("terraform test printed:\n%s", out)
		}
		// If members respond with another text, the deployment stops after the first wave, and the
		// error lists them.
		out, err := w.Try(t, "apply", "-auto-approve", "-var=release=v2", `-var=waves=["canary","rest"]`, "-var=wave_timeout=1ms", "-var=query_timeout=1m")
		if err == nil || !strings.Contains(out, "web-1: responded differently") || strings.Contains(out, "wave_2[0]: Creating") {
			t.Errorf("a deploy that nobody followed ended with %v:\n%s", err, out)
		}
	})
	t.Run("service-endpoints", func(t *testing.T) {
		t.Parallel()
		w := module(t, "service-endpoints", address, `TF_VAR_services={"web"=2}`)
		if out := w.Run(t, "test", "-filter=tests/real.tftest.hcl"); !strings.Contains(out, "1 passed, 0 failed") {
			t.Errorf("terraform test printed:\n%s", out)
		}
	})
	t.Run("key-rotation", func(t *testing.T) {
		t.Parallel()
		w := module(t, "key-rotation", address)
		if out := w.Run(t, "test", "-filter=tests/real.tftest.hcl"); !strings.Contains(out, "4 passed, 0 failed") {
			t.Errorf("terraform test printed:\n%s", out)
		}
		var ids []string
		for i, key := range []string{"AAECAwQFBgcICQoLDA0ODw==", "EBESExQVFhcYGRobHB0eHw=="} {
			version := strconv.Itoa(i)
			w.Run(t, "apply", "-auto-approve", "-var=key_version="+version, "-var=key="+key)
			w.Run(t, "plan", "-detailed-exitcode", "-var=key_version="+version, "-var=key="+key) // fails if there is any change
			ids = append(ids, strings.TrimSpace(w.Run(t, "output", "-raw", "key_id")))
		}
		ring, err := session.New(session.Config{Addrs: []string{cluster[1].RPCAddr()}, Timeout: patience}).Keyring(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if ids[0] == ids[1] || len(ring.Keys) != 2 || ring.Primary[ids[1]] != ring.Nodes {
			t.Errorf("after two rotations, to %v, the keys are %v and the primary ones %v", ids, ring.Keys, ring.Primary)
		}
	})
}

// Keys, tokens and write-only payloads are neither in the state nor in the plan, the log or the
// output.
func TestSecretsAreNotKept(t *testing.T) {
	t.Parallel()
	const (
		key     = "c2VjcmV0LW1hcmtlci1vZi1hLWtleS4u" // 24 bytes
		payload = "secret-marker-of-a-payload"
		token   = "secret-marker-of-a-token"
	)
	node := agenttest.Start(t, "n1", func(cfg *agent.Config) {
		cfg.EncryptKey = "MDEyMzQ1Njc4OTAxMjM0NQ=="
		cfg.RPCAuth = token
		cfg.EventHandlers = []string{"user:secret=true"}
	})
	log := filepath.Join(t.TempDir(), "terraform.log")
	w := newWorkspace(t, "GOSSIP_RPC_ADDR="+node.RPCAddr(), "GOSSIP_RPC_AUTH="+token, "TF_LOG=TRACE", "TF_LOG_PATH="+log,
		"TF_VAR_key="+key, "TF_VAR_payload="+payload)
	w.Write(t, "main.tf", source+`
variable "key" {
  type      = string
  ephemeral = true
}
variable "payload" {
  type      = string
  ephemeral = true
}
resource "gossip_key" "k" {
  key_wo         = var.key
  key_wo_version = 1
}
resource "gossip_event" "e" {
  name               = "secret"
  payload_wo         = var.payload
  payload_wo_version = 1
}
ephemeral "gossip_key" "random" {}
data "gossip_keyring" "r" {
  depends_on = [gossip_key.k]
}
`)
	w.Run(t, "init")
	printed := w.Run(t, "plan", "-out=plan.bin") + w.Run(t, "show", "-json", "plan.bin") + w.Run(t, "apply", "-auto-approve", "plan.bin")
	printed += w.Run(t, "show", "-json")
	texts := unpacked(t, filepath.Join(w.Dir, "plan.bin"))
	texts["what is printed"] = printed
	for what, file := range map[string]string{"the state": filepath.Join(w.Dir, "terraform.tfstate"), "the log": log} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts[what] = string(text)
	}
	for what, text := range texts {
		for _, secret := range []string{key, payload, token} {
			if strings.Contains(text, secret) {
				t.Errorf("%s is in %s", secret, what)
			}
		}
	}
	for what, word := range map[string]string{"the log": "gossip", "the state": "payload_wo_version", "the plan's tfplan": "payload_wo_version"} {
		if !strings.Contains(texts[what], word) {
			t.Errorf("%s has no word of this run, so it proves nothing", what)
		}
	}
}

// unpacked returns the parts of a saved plan, which is a compressed archive.
func unpacked(t *testing.T, file string) map[string]string {
	t.Helper()
	plan, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = plan.Close() }() // only read
	parts := map[string]string{}
	for _, f := range plan.File {
		text, err := fs.ReadFile(plan, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		parts["the plan's "+f.Name] = string(text)
	}
	return parts
}
