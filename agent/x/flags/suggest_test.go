package flags_test

import (
	"testing"

	"github.com/gossip/gossip/agent/x/flags"
)

func TestSuggest(t *testing.T) {
	t.Parallel()
	names := []string{"status", "members", "web", "web", "kv", "keys", "keygen", "reachability", "n1", "n2", "db-1", "db-2", "db-3", "db-4", "größe"}
	for word, want := range map[string]string{
		"stauts":  `; did you mean "status"?`,
		"member":  `; did you mean "members"?`,
		"mebmres": `; did you mean "members"?`,
		"wbe":     `; did you mean "web"?`,
		"KV":      `; did you mean "kv"?`,
		"reach":   `; did you mean "reachability"?`,
		"keyg":    `; did you mean "keys"?`,
		"grösse":  `; did you mean "größe"?`,
		"n12":     `; did you mean "n1" or "n2"?`,
		"db-5":    "",
		"n3":      "",
		"deploy":  "",
		"web":     "",
		"":        "",
	} {
		if got := flags.Suggest(word, names); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}
