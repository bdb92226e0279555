package deploycmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
)

func TestReadAtTerminal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		format   cli.Format
		terminal bool
		ci       string
		want     bool
	}{
		"user":                {cli.FormatText, true, "", true},
		"pipe or file":        {cli.FormatText, false, "", false},
		"job with a terminal": {cli.FormatText, true, "true", false},
		"JSON":                {cli.FormatJSON, true, "", false},
	} {
		getenv := func(name string) string { return map[string]string{"CI": c.ci}[name] }
		if got := readAtTerminal(c.format, c.terminal, getenv); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestWithheldLogHasItsPlace(t *testing.T) {
	t.Parallel()
	got := deployLogText(api.DeployLog{Host: "web-1", File: "/var/lib/gossip-install/web.log"})
	for _, want := range []string{"web-1", "/var/lib/gossip-install/web.log", "-show-log"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in %q", want, got)
		}
	}
}
