package keycheck_test

import (
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/keycheck"
)

func TestRisks(t *testing.T) {
	t.Parallel()
	const (
		install, use, remove = api.CommandInstallKey, api.CommandUseKey, api.CommandRemoveKey

		before, after = "old", "new"
	)
	report := func(primary string, keys ...string) keycheck.Report {
		return keycheck.Report{Primary: primary, Keys: keys}
	}
	file := func(primary string, keys ...string) keycheck.Report {
		r := report(primary, keys...)
		r.InFile = true
		return r
	}
	memory := func(start, primary string, keys ...string) keycheck.Report {
		r := report(primary, keys...)
		r.InMemory, r.StartKey = true, start
		return r
	}
	failed := keycheck.Report{Absent: "has failed"}
	truncated := file(before, before)
	truncated.Truncated = true

	for _, tt := range []struct {
		name         string
		command, key string
		reports      []keycheck.Report
		want         []string // reasons
	}{
		{"installed everywhere", install, after, []keycheck.Report{file(before, before, after), memory(before, before, before, after)}, []string{"", ""}},
		{"not installed everywhere", install, after, []keycheck.Report{file(before, before, after), file(before, before), failed}, []string{"", "missing", "absent"}},

		{"use", use, after, []keycheck.Report{file(before, before, after), file(before, before, after)}, []string{"", ""}},
		{"use, one failed", use, after, []keycheck.Report{file(before, before, after), failed}, []string{"", "absent"}},
		{"use, one without the key", use, after, []keycheck.Report{file(before, before, after), file(before, before)}, []string{"", "missing"}},
		{"use, one reports only some keys", use, after, []keycheck.Report{file(before, before, after), truncated}, []string{"", "missing"}},
		{"use, one without a file", use, after, []keycheck.Report{file(before, before, after), memory(before, before, before, after)}, []string{"", "not-saved"}},
		{"use, one starts with the new key", use, after, []keycheck.Report{file(before, before, after), memory(after, after, after)}, []string{"", ""}},
		{"use, one runs Serf", use, after, []keycheck.Report{file(before, before, after), report(before, before, after)}, []string{"", "storage-unknown"}},
		{"use of a key that no member has", use, after, []keycheck.Report{file(before, before), failed}, []string{"", ""}},

		{"remove", remove, before, []keycheck.Report{file(after, after, before), file(after, after)}, []string{"", ""}},
		{"remove, one failed", remove, before, []keycheck.Report{file(after, after, before), failed}, []string{"", "absent"}},
		{"remove, one uses the key", remove, before, []keycheck.Report{file(after, after, before), file(before, after, before)}, []string{"", "in-use"}},
		{"remove, one without the key in use", remove, "x", []keycheck.Report{file(after, after, "x"), file("", before)}, []string{"", "missing"}},
		{"remove, one without a file", remove, before, []keycheck.Report{file(after, after, before), memory(before, after, after, before)}, []string{"", "not-saved"}},
		{"remove, restarted with the new key", remove, before, []keycheck.Report{file(after, after, before), memory(after, after, after)}, []string{"", ""}},
		{"remove a key that was never used", remove, after, []keycheck.Report{memory(before, before, before, after)}, []string{""}},
		{"remove the key in use", remove, before, []keycheck.Report{file(before, before), memory(before, before, before)}, []string{"", ""}},
		{"remove a key that no member has", remove, "x", []keycheck.Report{file(before, before), failed}, []string{"", ""}},
		{"without encryption", use, after, []keycheck.Report{{}, {}}, []string{"", ""}},
	} {
		for i := range tt.reports {
			tt.reports[i].Member = string(rune('a' + i))
		}
		got := make([]string, len(tt.reports))
		for _, r := range keycheck.Risks(tt.command, tt.key, tt.reports) {
			got[r.Member[0]-'a'] = r.Reason
			if r.Text == "" {
				t.Errorf("%s: no text for %s", tt.name, r.Reason)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: reasons are %q, want %q", tt.name, got, tt.want)
		}
	}
}
