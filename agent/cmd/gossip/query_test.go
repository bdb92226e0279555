package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestDetachedValues(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"event deploy -wait 1m":                "-wait=1m",
		"event deploy --wait 90s -format=json": "-wait=90s",
		"event deploy -coalesce false":         "-coalesce=false",
		"event -coalesce false deploy":         "-coalesce=false",
		"query load -no-ack true":              "-no-ack=true",
		"kv put a -force true":                 "-force=true",
		"event deploy -wait v1":                "",
		"event deploy -wait=1m 1m":             "",
		"event -wait deploy 1m":                "",
		"event deploy -wait -- 1m":             "",
		"event deploy -coalesce 1m":            "",
		"event deploy -rpc-auth -wait 1m":      "",
		"query load -timeout 1m true":          "",
		"kv put replicas -wait 0":              "",
		"kv put force true":                    "",
	} {
		c := &cli{getenv: os.Getenv}
		cmd, _, args, _ := c.choose(strings.Fields(line))
		fs, _ := cmd.prepare(c)
		if got := strings.Join(detachedValues(fs, args), "\n"); (got == "") != (want == "") || !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestPartialMatches(t *testing.T) {
	t.Parallel()
	members := []api.Member{
		{Name: "a", Status: api.StatusAlive, Tags: map[string]string{"role": "web"}},
		{Name: "b", Status: api.StatusAlive, Tags: map[string]string{"role": "webproxy"}},
		{Name: "c", Status: api.StatusFailed, Tags: map[string]string{"role": "db2"}},
	}
	for expr, want := range map[string]string{
		"web": "'webproxy'; for whole values, write -tag 'role=^web$'", "db|web": "'role=^(db|web)$'", "": "'web', 'webproxy'",
		"^web": "", "web.*": "", "db": "",
	} {
		got := strings.Join(partialMatches(members, api.QueryRequest{FilterTags: map[string]string{"role": expr}}), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", expr, got, want)
		}
	}
}

func TestReasonsOfManyMembers(t *testing.T) {
	t.Parallel()
	reasons := map[string]string{"db": "failed: \x1b[2J"}
	for i := range 12 {
		reasons[fmt.Sprintf("%x", i)] = "no handler"
	}
	want := "No response from '0', '1', '2', '3', '4', '5', '6', '7', '8', '9' and 2 more: no handler\nNo response from 'db': failed: \\x1b[2J\n"
	if got := reasonsText(reasons); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
