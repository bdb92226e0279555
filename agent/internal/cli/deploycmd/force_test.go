package deploycmd

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

func TestOverriddenText(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/deploy/force.md")
	if err != nil {
		t.Fatal(err)
	}
	guards := force.Set(force.RemovedService).Describe()
	if got := overriddenText(guards, false); !strings.Contains(string(page), "```\n"+got+"```") {
		t.Errorf("the manual lacks %q", got)
	}

	got := overriddenText(force.Set("later\x1b[2J").Describe(), true)
	if !strings.HasPrefix(got, "-force would override the guard later") || strings.Contains(got, "\x1b") {
		t.Errorf("got %q", got)
	}
}
