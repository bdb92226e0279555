package main

import (
	"context"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/suggest"
)

func TestListsAndDeletionsHaveAllSpellings(t *testing.T) {
	t.Parallel()
	lines := []string{"rollout ls", "rollout list"}
	for _, parent := range []string{"failover", "keys", "kv", "members", "service", "sites", "tags", "token"} {
		for _, word := range []string{"ls", "list", "rm", "delete"} {
			lines = append(lines, parent+" "+word)
		}
	}
	for _, line := range lines {
		if code, out := runInProcess(t, nil, strings.Fields(line+" -h")...); code != 0 || !strings.HasPrefix(out, "Usage: gossip "+line+" ") {
			t.Errorf("%s: got %d, %s", line, code, out)
		}
	}
}

func TestTyposGetSuggestions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		line string
		code int
		want string
	}{
		{"stauts", 127, `gossip: there is no command "stauts"; did you mean "status"? (see 'gossip help')`},
		{"drain web", 127, `did you mean "service drain"?`},
		{"kv hisotry a", 127, `gossip: there is no command "kv hisotry"; did you mean "history"? (see 'gossip help kv')`},
		{"help kv lsit", 1, `there is no command "kv lsit"; did you mean "list"?`},
		{"sites acept", 1, `unexpected argument "acept"; did you mean "accept"?`},
		{"members -detialed", 1, `not defined: -detialed; did you mean "-detailed"?`},
		{"xyzzy", 127, `gossip: there is no command "xyzzy" (see 'gossip help')`},

		// As users of Consul type them.
		{"catalog services", 127, `"catalog"; use 'gossip service ls -all'`},
		{"maint -enable", 127, `"maint"; use '` + suggest.Command("gossip service maintenance")},
		{"validate /etc/consul.d", 127, `"validate"; use 'gossip agent -check`},
		{"agent -dev", 1, `not defined: -dev; for a local agent`},
		{"event -name=deploy v2", 1, `not defined: -name; the name is an argument`},
		{"kv get --recurse app/", 1, `not defined: -recurse; use 'gossip kv ls PREFIX'`},
		{"event -xyzzy -- -name", 1, `not defined: -xyzzy (see`},
	} {
		if code, out := runInProcess(t, nil, strings.Fields(tt.line)...); code != tt.code || !strings.Contains(out, tt.want) || strings.Count(out, "\n") != 1 {
			t.Errorf("%s: got %d, %s", tt.line, code, out)
		}
	}
}

func TestHintsOnATerminal(t *testing.T) {
	t.Parallel()
	rpc := " -rpc-addr " + agenttest.Start(t, "a", nil).RPCAddr()
	file := filepath.Join(t.TempDir(), "backup")
	for _, tt := range []struct{ line, want string }{
		{"kv put app/a v\x1b1" + rpc, "^Wrote"},
		{"kv get ap/a" + rpc, `there is no key "ap/a"; did you mean "app/a"\?`},
		{"kv history app/a" + rpc, `VALUE\n.*  "v\\x1b1"\n`},
		{"kv history app/a -values=false" + rpc, `WRITER\n`},
		{"backup " + file + rpc, ": 1 entry, "},
		{"restore -yes " + file + rpc, "Restored 0 entries; 1 is equal, and stays unchanged"},
		{"kv verify" + rpc, `\na +same +\d+ entries`},
		{"members -rpc-addr 127.0.0.1:1", "^Error connecting to the agent: "},
	} {
		var out strings.Builder
		c := &cli.Env{Tasks: tasks, Style: output.Style{Terminal: true}, Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
		if c.Run(t.Context(), strings.Fields(tt.line)); !regexp.MustCompile(tt.want).MatchString(out.String()) {
			t.Errorf("%s: got %q", tt.line, out.String())
		}
	}
}

// TestHelpOfEveryCommand checks the format of all help texts, such as the length of the lines.
func TestHelpOfEveryCommand(t *testing.T) {
	t.Parallel()
	for _, cmd := range (&cli.Env{Tasks: tasks}).Commands() {
		var b strings.Builder
		c := &cli.Env{Tasks: tasks, Stdout: &b, Stderr: io.Discard, Getenv: func(string) string { return "" }}
		if code := c.Run(context.Background(), []string{"help", cmd.Name}); code != 0 {
			t.Errorf("help %s: code %d", cmd.Name, code)
		}
		if !strings.HasPrefix(b.String(), "Usage: gossip "+cmd.Name) {
			t.Errorf("help %s: %s", cmd.Name, b.String())
		}
		for line := range strings.Lines(b.String()) {
			if len(line) > 150 {
				t.Errorf("help %s: a line of %d characters: %s", cmd.Name, len(line), line)
			}
		}
		for _, s := range cmd.Subs {
			if !strings.Contains(b.String(), "\n  "+s.Name+" ") {
				t.Errorf("help %s: %s is not in line with the others:\n%s", cmd.Name, s.Name, b.String())
			}
		}
	}
}
