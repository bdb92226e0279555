package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestFailover(t *testing.T) {
	t.Parallel()
	const haproxy = "config = \"main\"\nruntime { socket = \"s\" }\nbackend \"b\" { service = \"web\" }\n"
	for _, tt := range []struct{ service, kind, target, fault string }{
		{"", "haproxy", haproxy + `reload { master = "m" }`, ""},
		{"", "haproxy", haproxy, "add a reload block"},
		{"", "nginx", `upstream "u" { service = "web" }`, ""},
		{`select { tags = { a = "b" } }`, "nginx", `upstream "u" { service = "web" }`, "failover requires the name of a service"},
		{"", "twemproxy", "restart { command = [\"true\"] }\npool \"p\" {\nservice = \"web\"\nlisten = \"127.0.0.1:1\"\n}", "twemproxy has no backups"},
	} {
		path := filepath.Join(t.TempDir(), "lbsync.hcl")
		text := "source \"gossip\" {}\nservice \"web\" {\nfailover = true\n" + tt.service + "\n}\n" +
			"target \"" + tt.kind + "\" \"t\" {\nfile { dest = \"out\" }\n" + tt.target + "\n}\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(path)
		if (err == nil) != (tt.fault == "") || err == nil && !cfg.Services[0].Spec.Failover || err != nil && !strings.Contains(err.Error(), tt.fault) {
			t.Errorf("%s\ngot %v, want %q", text, err, tt.fault)
		}
	}
}

func TestMethodsOfNginxWithoutBackups(t *testing.T) {
	t.Parallel()
	for method, want := range map[string]bool{"least_conn": false, "ip_hash": true, "hash $remote_addr consistent": true} {
		path := filepath.Join(t.TempDir(), "lbsync.hcl")
		text := "source \"gossip\" {}\nservice \"web\" {}\ntarget \"nginx\" \"t\" {\nfile { dest = \"out\" }\n" +
			"upstream \"u\" {\nservice = \"web\"\nmethod = \"" + method + "\"\n}\n}\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Services[0].Spec.NoBackups; got != want {
			t.Errorf("%s: NoBackups is %t", method, got)
		}
	}
}

func TestKeepWhileUpNeedsCheck(t *testing.T) {
	t.Parallel()
	const main, runtime = "config = \"main\"\nreload { master = \"m\" }\n", "runtime { socket = \"s\" }\n"
	for _, tt := range []struct {
		kind, target string
		refused      bool
	}{
		{"haproxy", main + runtime + `backend "b" { service = "web" }`, false},
		{"haproxy", main + `backend "b" { service = "web" }`, true},
		{"haproxy", main + runtime + "backend \"b\" {\nservice = \"web\"\noptions = \"maxconn 9\"\n}", true},
		{"nginx", `upstream "u" { service = "web" }`, true},
	} {
		path := filepath.Join(t.TempDir(), "lbsync.hcl")
		text := "source \"gossip\" {}\nservice \"web\" {\nguard { keep_while_up = true }\n}\n" +
			"target \"" + tt.kind + "\" \"t\" {\nfile { dest = \"out\" }\n" + tt.target + "\n}\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(path); (err != nil) != tt.refused || err != nil && !strings.Contains(err.Error(), "no load balancer reports") {
			t.Errorf("%s\ngot %v", text, err)
		}
	}
}
