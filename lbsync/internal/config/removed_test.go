package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// Each removed setting has one error, also if its value has had no effect.
func TestRemovedSettings(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"lbsync.hcl": `source "gossip" {}
service "web" {
  guard {
    flap { suppress = 2.5 }
  }
}
target "haproxy" "edge" {
  config     = "haproxy.cfg"
  state_file = "states"
  file { dest = "web.cfg" }
  runtime {
    socket       = "admin.sock"
    keep_manual  = ["weight", "state"]
    without_file = false
  }
  backend "web" { service = "web" }
}`,
		"lbsync.json": `{"source": {"gossip": {}},
"service": {"web": {
  "guard": {
    "flap": {}
  }
}},
"target": {"haproxy": {"edge": {
  "config": "haproxy.cfg",
  "state_file": "states",
  "file": {"dest": "web.cfg"},
  "runtime": {
    "socket": "admin.sock",
    "keep_manual": [],
    "without_file": true
  },
  "backend": {"web": {"service": "web"}}
}}}}`,
	}
	want := []string{"4: flap", "9: state_file", "13: keep_manual", "14: without_file"}

	for name, text := range files {
		_, err := config.Parse(name, []byte(text))
		got := strings.Split(fmt.Sprint(err), "\n")
		if len(got) != len(want) {
			t.Fatalf("%s: got %v, want %d errors", name, err, len(want))
		}
		for i, setting := range want {
			if prefix := name + ":" + setting + " is no longer supported; remove it"; !strings.HasPrefix(got[i], prefix) {
				t.Errorf("got %q, want %q", got[i], prefix)
			}
		}
	}
}
