//go:build linux && long

package main

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestLockFile follows the manual with each program. The journeys run the real provider.
func TestLockFile(t *testing.T) {
	t.Parallel()
	need(t)
	for _, program := range []string{"terraform", "tofu"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testLockFile(t, findProgram(t, program))
		})
	}
}

// findProgram also looks where .ci/deps installs programs.
func findProgram(t *testing.T, program string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	for _, place := range []string{program, filepath.Join(cache, "gossip", program, "bin", program)} {
		if path, err := exec.LookPath(place); err == nil {
			return path
		}
	}
	t.Skip("needs " + program)
	return ""
}

func testLockFile(t *testing.T, program string) {
	const page = "reference/terraform/install"
	dir, home := published(t, "0.9.0"), t.TempDir()
	server := httptest.NewTLSServer(http.FileServer(http.Dir(dir)))
	defer server.Close()

	for file, text := range map[string]string{
		"server.pem":   string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
		".terraformrc": strings.ReplaceAll(block(t, page, "network_mirror"), manualURL, server.URL),
		"main.tf":      "terraform {\n required_providers {\n gossip = { source = \"gossip/gossip\" }\n }\n}\n",
	} {
		check(t, os.WriteFile(filepath.Join(home, file), []byte(text), 0o644))
	}
	run := func(script string) (string, error) {
		return shell(home, `terraform() { "$PROGRAM" "$@"; }; rm -rf .terraform; `+strings.ReplaceAll(script, manualURL, server.URL),
			"PROGRAM="+program, "HOME="+home, "SSL_CERT_FILE="+filepath.Join(home, "server.pem"),
			"TF_CLI_CONFIG_FILE=", "TF_PLUGIN_CACHE_DIR=", "TF_CLI_ARGS=-no-color", "CHECKPOINT_DISABLE=1")
	}
	prints := func(script, want string) {
		t.Helper()
		if out, err := run(script); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: want %q, got %v\n%s", script, want, err, out)
		}
	}
	const installed = "; cat .terraform/providers/*/*/gossip/*/*/terraform-provider-*"

	lock := block(t, page, "-net-mirror")
	prints(lock+"cp .terraform.lock.hcl committed; echo checksums: $(grep -c h1: committed)", "checksums: 3\n")

	add(t, build(t, "0.10.0", "0.10.0"), dir)
	prints("terraform init -lockfile=readonly"+installed, "0.9.0 for linux")
	_, err := run(lock + "cmp .terraform.lock.hcl committed")
	check(t, err)

	prints("terraform init -upgrade"+installed, "0.10.0 for linux")

	// The lock file also protects against a mirror whose checksums match its changed files.
	check(t, os.RemoveAll(filepath.Join(dir, "releases/0.10.0")))
	add(t, build(t, "0.10.0", "changed"), dir)
	_, err = run("terraform init -lockfile=readonly")
	wantError(t, err, "checksums")
}
