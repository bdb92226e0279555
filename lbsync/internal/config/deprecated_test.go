package config_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestDeprecatedSettings(t *testing.T) {
	t.Parallel()
	const text = `
source "gossip" {}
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
    without_file = true
  }
  backend "web" { service = "web" }
}`
	cfg, err := config.Parse("lbsync.hcl", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	want := config.Flap{HalfLife: time.Minute, Suppress: 2.5, Reuse: 1, Max: 10 * time.Minute}
	if got := cfg.Services[0].Guard.Flap; got != want || len(cfg.Deprecations()) != 4 {
		t.Errorf("got %+v and %q", got, cfg.Deprecations())
	}
	for _, tt := range [][3]string{
		{"2.5", "0", "from 1 to 1000"},
		{"2.5", "1", "less than suppress"},
		{`"weight"`, `"port"`, `keep_manual has "port"`},
		{`"states"`, `"web.cfg"`, "HAProxy's state file"},
	} {
		if _, err := config.Parse("lbsync.hcl", []byte(strings.Replace(text, tt[0], tt[1], 1))); !strings.Contains(fmt.Sprint(err), tt[2]) {
			t.Errorf("%s: got %v, want %q", tt[1], err, tt[2])
		}
	}
}
