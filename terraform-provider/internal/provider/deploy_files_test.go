package provider

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// TestTerraformFiles in examples/tests/compat has the releases with files.
func TestLogOfAReleaseWithoutFiles(t *testing.T) {
	t.Parallel()
	got := deployModel{}.logText(session.DeployResult{Log: &api.DeployLog{Host: "web-1", Text: "starting\r\n\x1b[2Jpanic\n"}})
	if want := "\n\nThe end of the log on web-1:\n\n  starting\n  \ufffd[2Jpanic"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
