package config_test

import (
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestGRPCNeedsHTTP2(t *testing.T) {
	t.Parallel()
	for settings, valid := range map[string]bool{
		`options = "check proto h2"`:                       true,
		`lines = ["default-server proto h2"]`:              true,
		`lines = ["default-server ssl alpn h2"]`:           true,
		`lines = ["default-server port 0"]`:                false,
		`lines = ["http-request set-header X-Version h2"]`: false,
	} {
		_, err := config.Parse("lbsync.hcl", []byte(`source "gossip" {}
service "rpc" {}
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file { dest = "lbsync.cfg" }
  backend "rpc" {
    service = "rpc"
    mode    = "grpc"
    `+settings+`
  }
}
`))
		if (err == nil) != valid {
			t.Errorf("%s: got %v", settings, err)
		}
	}
}
