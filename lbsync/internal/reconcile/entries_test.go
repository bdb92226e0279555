package reconcile

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// TestEntriesOfARestartedAgent: an agent without data_dir has no entries when it starts, and one with old data has old values. No
// template gets these.
func TestEntriesOfARestartedAgent(t *testing.T) {
	t.Parallel()
	l := &Loop{entries: source.NewEntries([]string{"app/", "app/x/", "db/"})}
	for _, step := range []struct {
		what     string
		app, db  string // key:version
		distrust string
		want     string
	}{
		{"nothing received", "", "", "", "wait"},
		{"received a part", "a:1", "", "", "wait"},
		{"the agent may have just started", "a:1", "d:1", "settling", "wait"},
		{"complete", "a:1 b:1", "d:1", "", "a:1 b:1 d:1"},
		{"deleted and changed", "a:2", "d:1", "", "a:2 d:1"},
		{"the agent has restarted without entries", " ", " ", "settling", "a:2 d:1"},
		{"it has an old and a new value", "a:1 c:3", "d:4", "settling", "a:2 c:3 d:4"},
		{"it has all", "a:2 c:3", " ", "", "a:2 c:3"},
		{"it is isolated, and undoes two rollouts", "a:1", " ", "isolated", "a:1"},
	} {
		if strings.Contains(step.what, "restarted") {
			l.entries.Fail(io.EOF)
			l.updateEntries(step.distrust)
		}
		for prefix, text := range map[string]string{"app/": step.app, "db/": step.db} {
			if text == "" {
				continue
			}
			list := []api.Entry{}
			for _, word := range strings.Fields(text) {
				e := api.Entry{}
				key, version, _ := strings.Cut(word, ":")
				e.Key = prefix + key
				_, _ = fmt.Sscan(version, &e.Version)
				list = append(list, e)
			}
			l.entries.Set(prefix, list)
		}
		l.updateEntries(step.distrust)
		got := []string{}
		for _, e := range l.common.entries {
			_, key, _ := strings.Cut(e.Key, "/")
			got = append(got, fmt.Sprint(key, ":", e.Version))
		}
		if l.common.waits != "" {
			got = []string{"wait"}
		}
		if text := strings.Join(got, " "); text != step.want {
			t.Errorf("%s: got %s, want %s (%s)", step.what, text, step.want, l.common.waits)
		}
	}
}
