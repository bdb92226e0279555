package main

import (
	"strings"
	"testing"
)

// Commands have flags with the same name, of which some take a value and others do not.
func TestFlagsBeforeTheirCommand(t *testing.T) {
	t.Parallel()
	c := &cli{getenv: func(string) string { return "" }}
	for line, want := range map[string]string{
		"-wait event deploy":        "event",
		"-wait 1m backup file":      "backup",
		"-delete role tags":         "tags",
		"-delete restore file":      "restore",
		"-node backup query uptime": "query",
		"-rpc-addr a:1 kv get key":  "kv get",
	} {
		if _, got, _, _ := c.choose(strings.Fields(line)); got != want {
			t.Errorf("%q runs %q, want %q", line, got, want)
		}
	}
}
