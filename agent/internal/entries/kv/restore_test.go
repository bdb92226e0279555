package kv

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRestore(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	s := New(Config{Writer: "new", Limit: 1 << 20, TombstoneTTL: time.Hour})
	for want, e := range map[string]Entry{
		"reserved":        {Key: ServicePrefix + "a/b"},
		"empty":           {},
		"too large":       {Key: "k", Value: make([]byte, MaxValue+1)},
		"invalid version": {Key: "k", Version: 5, Created: 6},
		"set the clock":   {Key: "k", Version: versionAt(now.AddDate(0, 0, 400))},
	} {
		if _, _, err := s.Restore(now, now, []Entry{{Key: "good"}, e}); !strings.Contains(fmt.Sprint(err), want) || !s.Blank() {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
	if _, err := s.Write(now, Write{Key: "newer", Value: []byte("2")}); err != nil {
		t.Fatal(err)
	}
	made := now.Add(-time.Hour)
	_, newer, err := s.Restore(now, made, []Entry{{Key: "newer"}, {Key: "dated"}, {Key: "kept", Version: 9, Created: 7, Writer: "old"}})
	if err != nil || !slices.Equal(newer, []string{"newer"}) {
		t.Fatal(newer, err)
	}
	if _, _, err := s.Restore(now, time.Time{}, []Entry{{Key: "stale"}}); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]Version{"dated": versionAt(made), "kept": 9, "stale": 2} {
		if got := s.Get(key).Version; got != want {
			t.Errorf("%s has the version %d, want %d", key, got, want)
		}
	}
}

// An invalid entry would make the file count as damaged, and no other agent would accept it.
func TestWhichEntriesARestoreAccepts(t *testing.T) {
	t.Parallel()
	longest, noClock := strings.Repeat("w", maxWriter), time.Unix(0, 0)
	for name, tt := range map[string]struct {
		now      time.Time
		entry    Entry
		accepted bool
	}{
		"a token":             {start, Entry{Key: TokenPrefix + "admin"}, true},
		"a mark":              {start, Entry{Key: ProtectPrefix + "k"}, true},
		"an external service": {start, Entry{Key: ExternalPrefix + "db"}, true},
		"a freeze":            {start, Entry{Key: FreezeKey}, false},
		"an ID":               {start, Entry{Key: ClusterKey("id")}, false},
		"the largest value":   {start, Entry{Key: "k", Value: make([]byte, MaxValue)}, true},
		"the longest writer":  {start, Entry{Key: "k", Version: 5, Writer: longest}, true},
		"a longer writer":     {start, Entry{Key: "k", Version: 5, Writer: longest + "w"}, false},
		"equal versions":      {start, Entry{Key: "k", Version: 5, Previous: 5, Created: 5}, true},
		"replaces a later":    {start, Entry{Key: "k", Version: 5, Previous: 6}, false},
		"a year ahead":        {start, Entry{Key: "k", Version: versionAt(start.Add(365 * day))}, true},
		"the last version":    {noClock, Entry{Key: "k", Version: maxVersion}, true},
		"a larger version":    {noClock, Entry{Key: "k", Version: maxVersion + 1}, false},
	} {
		s := newStore("a")
		added, _, err := s.Restore(tt.now, tt.now, []Entry{tt.entry})
		if (err == nil) != tt.accepted || (len(added) == 1) != tt.accepted || s.Blank() == tt.accepted {
			t.Errorf("%s: added %q, %v", name, keysOf(added), err)
		}
	}
}

// A version from the future would win over the writes that follow the restore.
func TestRestoredEntryWithoutVersionIsNotAhead(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	saved := Entry{Key: "k", Previous: 3, Created: 2, Writer: "old"}
	if _, _, err := s.Restore(start, start.Add(day), []Entry{saved}); err != nil {
		t.Fatal(err)
	}

	want := Entry{Key: "k", Version: versionAt(start), Created: versionAt(start), Writer: backupWriter}
	if got := s.Get("k"); !reflect.DeepEqual(got, want.seal()) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRestoreNamesKeysThatDifferFromTheBackup(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	flagged := valueAt(start, "flags", "")
	flagged.Flags = 1
	s.Load(valueAt(start, "equal", ""), valueAt(start, "value", "x"), tombstoneAt(start, "deleted"), flagged)

	saved := []Entry{{Key: "equal"}, {Key: "value"}, {Key: "deleted"}, {Key: "flags"}, {Key: "missing"}}
	added, newer, err := s.Restore(start, start.Add(-day), saved)
	if err != nil || keysOf(added) != "missing" || fmt.Sprint(newer) != "[value deleted flags]" {
		t.Errorf("added %q, newer %q, %v", keysOf(added), newer, err)
	}
}

func TestRestoreReportsEntriesThatDoNotFit(t *testing.T) {
	t.Parallel()
	s := New(Config{Writer: "a", Limit: 1000, TombstoneTTL: ttl})
	added, _, err := s.Restore(start, start, []Entry{{Key: "small"}, {Key: "large", Value: make([]byte, 2000)}})
	if err == nil || keysOf(added) != "small" {
		t.Errorf("added %q, %v; want the small entry and an error", keysOf(added), err)
	}
}

// Otherwise it would bring back the keys that its cluster has deleted since the backup.
func TestNewStoreCountsAsAwaySinceItsBackup(t *testing.T) {
	t.Parallel()
	made := start.Add(-30 * day)
	for name, tt := range map[string]struct{ since, complete, want time.Time }{
		"a new store":                   {since: start, complete: made, want: made},
		"a store older than the backup": {since: made.Add(-day), complete: made, want: start},
		"a stale backup":                {since: start, want: start},
	} {
		s := newStore("a")
		s.SetPresence(Presence{Since: tt.since, Current: start})
		_, _, err := s.Restore(start, tt.complete, []Entry{{Key: "k"}})
		if got := s.Presence().Current; err != nil || !got.Equal(tt.want) {
			t.Errorf("%s: current up to %v, %v; want %v", name, got, err, tt.want)
		}
	}
}
