package backup

import (
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func keysOf(entries []api.Entry) string {
	keys := make([]string, len(entries))
	for i, e := range entries {
		keys[i] = e.Key
	}
	return strings.Join(keys, " ")
}

// A key or a prefix that selects nothing is probably mistyped.
func TestSelection(t *testing.T) {
	t.Parallel()
	type list = []string
	for name, tt := range map[string]struct {
		selection Selection
		want      string
		valid     bool
	}{
		"all":              {Selection{}, "_failover/web app/binary app/empty app/release app/next", true},
		"a key":            {Selection{Keys: list{"app/empty"}}, "app/empty", true},
		"a prefix":         {Selection{Prefixes: list{"app/r"}}, "app/release", true},
		"both":             {Selection{Keys: list{"app/empty"}, Prefixes: list{"_"}}, "_failover/web app/empty", true},
		"the tokens":       {Selection{Prefixes: list{"_token/"}}, "", true},
		"a part of a key":  {Selection{Keys: list{"app/empty", "app/"}}, "app/empty", false},
		"a missing prefix": {Selection{Prefixes: list{"app/e", "empty"}}, "app/empty", false},
	} {
		f := sample()
		got, err := keysOf(tt.selection.Of(f.Entries)), tt.selection.Check(f)
		if got != tt.want || (err == nil) != tt.valid || !reflect.DeepEqual(f, sample()) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
