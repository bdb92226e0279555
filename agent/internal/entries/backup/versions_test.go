package backup

import (
	"reflect"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestRestoreGetsTheOriginalVersions(t *testing.T) {
	t.Parallel()
	ci, replaced := "ci write "+strings.Repeat("a", 64), "web read "+strings.Repeat("b", 64)
	f := &File{
		Tokens: []string{ci, replaced},
		Entries: []api.Entry{
			{Key: "plain", Value: []byte("v"), Flags: 7, Version: 30, Created: 10, Previous: 20, Writer: "web 1"},
			{Key: "marked", Protected: true, Version: 40, Created: 40, Writer: "a"},
			{Key: "only marked", Protected: true, Deleted: true, Version: 45},
		},
	}
	f.SetVersions([]api.Entry{
		{Key: "_protect/marked", Version: 50, Created: 50, Writer: "a"},
		{Key: "_token/ci", Value: []byte(ci), Version: 60, Created: 60, Writer: "a"},
		// With this version, the old token would win over its replacement on some agents.
		{Key: "_token/web", Value: []byte("web read " + strings.Repeat("c", 64)), Version: 70, Writer: "a"},
	})

	want := []api.Entry{
		f.Entries[0],
		{Key: "marked", Version: 40, Created: 40, Writer: "a"},
		{Key: "_protect/marked", Version: 50, Created: 50, Writer: "a"},
		{Key: "_protect/only marked"},
		{Key: "_token/ci", Value: []byte(ci), Version: 60, Created: 60, Writer: "a"},
		{Key: "_token/web", Value: []byte(replaced)},
	}
	if got, err := f.Stored(f.Entries, f.Tokens); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
	if version, ok := f.Versions["only marked"]; ok {
		t.Errorf("a key without a value has the version %q", version)
	}
}

func TestInvalidVersionCountsAsNone(t *testing.T) {
	t.Parallel()
	for _, versions := range []string{"", "30 10 20", "30 x 20 a"} {
		f := &File{Versions: map[string]string{"k": versions}}
		if got, err := f.Stored([]api.Entry{{Key: "k"}}, nil); err != nil || got[0].Version != 0 {
			t.Errorf("%q: got %+v, %v", versions, got, err)
		}
	}
}

func TestDamagedTokenFailsTheRestore(t *testing.T) {
	t.Parallel()
	if got, err := sample().Stored(nil, []string{"ci write"}); err == nil {
		t.Errorf("got %+v, want an error", got)
	}
}

func TestStaleBackupIsCompleteUpToNoTime(t *testing.T) {
	t.Parallel()
	f, stale := sample(), sample()
	stale.Stale = true
	if !f.Complete().Equal(f.Time) || !stale.Complete().IsZero() {
		t.Errorf("got %v, and %v if it is stale", f.Complete(), stale.Complete())
	}
}
