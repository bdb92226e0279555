package access

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRestoredTokenOfAFileKeepsItsRights(t *testing.T) {
	t.Parallel()
	want := Caller{
		Name:    "ci",
		Level:   Write,
		Scope:   &Scope{Keys: []string{"app/"}},
		Expires: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	token := Token{Name: want.Name, Level: want.Level, Scope: want.Scope, Expires: want.Expires}
	path, secrets := tokensFile(t, token)
	tokens, err := ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	records, _, err := ReadRecords(nil).Import(FileRecords(tokens))
	if err != nil {
		t.Fatal(err)
	}
	cluster := store{}
	cluster.write(records...)
	if got := cluster.caller(secrets["ci"]); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNamesInABackupLeaveOutRevocations(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("ab", 32)
	lines := []string{"a read " + hash, "b revoked " + hash, "c?level=read&key=k none " + hash}
	if got := RecordNames(lines); !slices.Equal(got, []string{"a", "c"}) {
		t.Errorf("got %q", got)
	}
}
