package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/flags"
)

func TestPayloadThatBeginsWithADash(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{ // command and arguments; "" is an error
		"event scale -1":               "event:scale -1",
		"event -format json scale ---": "event:scale ---",
		"query scale -0.5":             "query:scale -0.5",
		"event scale -- -1":            "event:scale -1",
		"event -- scale -1":            "event:scale -1",
		"event scale -wait=1s":         "event:scale",
		"event scale --":               "event:scale",
		"event scale -waitt":           "",
		"event -1":                     "",
		"why a -1":                     "",
	} {
		c := &Env{Tasks: tasks, Getenv: os.Getenv}
		cmd, name, rest, _ := c.choose(strings.Fields(line))
		fs, _ := cmd.prepare(c)
		got := ""
		if words, err := flags.Parse(fs, protectPayload(fs, rest)); err == nil {
			got = name + ":" + strings.Join(words, " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
