package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestCheckReplace(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("01", 32)
	for name, tt := range map[string]struct {
		change func(next, last *File, agent *api.BackupResponse)
		want   string
	}{
		"equal":         {func(*File, *File, *api.BackupResponse) {}, "<nil>"},
		"keys deleted":  {func(f, _ *File, _ *api.BackupResponse) { f.Entries = f.Entries[:1] }, "<nil>"},
		"founded again": {func(f, _ *File, _ *api.BackupResponse) { f.Entries = f.Entries[1:] }, "without a record of their deletion"},
		"renamed":       {func(_, _ *File, a *api.BackupResponse) { a.Cluster = "new" }, "<nil>"},
		"merged":        {func(_, _ *File, a *api.BackupResponse) { a.Stores = append([]string{"0"}, a.Stores...) }, "<nil>"},
		"restored":      {func(_, _ *File, a *api.BackupResponse) { a.Stores = []string{"0"} }, "<nil>"},
		"stale":         {func(f, _ *File, _ *api.BackupResponse) { f.Stale = true }, "never replaces"},
		"emptied":       {func(f, _ *File, _ *api.BackupResponse) { f.Entries = nil }, "the store has none"},
		"tokens lost":   {func(f, last *File, a *api.BackupResponse) { f.Entries, last.Entries, a.Blank = nil, nil, true }, "the store has none"},
		"no tokens":     {func(f, last *File, _ *api.BackupResponse) { f.Tokens, last.Tokens = nil, []string{"ci read " + hash} }, "never had"},
		"revoked": {func(f, last *File, _ *api.BackupResponse) {
			f.Tokens, last.Tokens = []string{"ci revoked " + hash}, []string{"ci read " + hash}
		}, "<nil>"},
		"rebuilt": {func(f, _ *File, a *api.BackupResponse) { f.Entries, a.Stores = f.Entries[:1], []string{"0"} }, "another store"},
		"a clone": {func(_, _ *File, a *api.BackupResponse) { a.Cluster, a.Stores = "test", []string{"0"} }, "another store"},
	} {
		next, last, agent := sample(), sample(), api.BackupResponse{Cluster: "prod", Stores: []string{sample().Store}}
		tt.change(next, last, &agent)
		if err := next.CheckReplace(last, agent, func(e api.Entry) bool { return e.Key == "app/empty" }); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %s", name, err, tt.want)
		}
	}
}

func TestBackupOfAnEmptyStoreReplacesOneThatLosesNothing(t *testing.T) {
	t.Parallel()
	for _, blank := range []bool{false, true} {
		agent := api.BackupResponse{Stores: []string{"id"}, Blank: blank}
		if err := (&File{Store: "id"}).CheckReplace(&File{Store: "id"}, agent, nil); err != nil {
			t.Errorf("blank %t: %v", blank, err)
		}
	}
}

// Each question is a request to the agent.
func TestOnlyTheFirstMissingKeysAreSearchedForATombstone(t *testing.T) {
	t.Parallel()
	last := sample()
	for i := range 200 {
		last.Entries = append(last.Entries, api.Entry{Key: fmt.Sprint(i)})
	}
	agent := api.BackupResponse{Stores: []string{last.Store}}

	for deleted, replaces := range map[string]bool{"99": true, "100": false} {
		err := sample().CheckReplace(last, agent, func(e api.Entry) bool { return e.Key == deleted })
		if (err == nil) != replaces {
			t.Errorf("with a tombstone for key %s: got %v", deleted, err)
		}
	}
}

func TestIntoWhichClusterABackupIsRestored(t *testing.T) {
	t.Parallel()
	f := sample()
	for _, tt := range []struct {
		cluster, store    string
		onlyAdds, allowed bool
	}{
		{"prod", f.Store, false, true},
		{"renamed", f.Store, false, true},
		{"prod", "rebuilt", true, true},
		{"prod", "rebuilt", false, false},
		{"test", "other", true, false},
	} {
		err := f.CheckTarget(api.BackupResponse{Cluster: tt.cluster, Stores: []string{tt.store}}, tt.onlyAdds)
		if (err == nil) != tt.allowed {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

// In the backup, app/release and app/next are protected, and app/next has no value.
func TestWhatAStoreHasBeyondABackup(t *testing.T) {
	t.Parallel()
	present := []api.Entry{
		{Key: "app/release", Protected: true},
		{Key: "app/empty", Protected: true},
		{Key: "app/next"},
		{Key: "new"},
		{Key: "only marked", Protected: true, Deleted: true},
	}
	if got, want := keysOf(sample().Lacks(present)), "app/next new"; got != want {
		t.Errorf("the backup lacks %q, want %q", got, want)
	}
	if got, want := sample().Unprotected(present), []string{"app/empty", "only marked"}; !slices.Equal(got, want) {
		t.Errorf("the backup lacks the marks %q, want %q", got, want)
	}
}
