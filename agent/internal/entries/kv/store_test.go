package kv

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

const ttl = 240 * time.Hour

var start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func newStore(writer string) *Store {
	return New(Config{Writer: writer, Limit: 1 << 20, TombstoneTTL: ttl})
}

func put(t *testing.T, s *Store, now time.Time, key, value string) *Entry {
	t.Helper()
	entries, err := s.Write(now, Write{Key: key, Value: []byte(value)})
	if err != nil || len(entries) != 1 {
		t.Fatalf("put %s: %v, %v", key, entries, err)
	}
	return entries[0]
}

func remove(t *testing.T, s *Store, now time.Time, key string) {
	t.Helper()
	if _, err := s.Write(now, Write{Key: key, Delete: true}); err != nil {
		t.Fatalf("delete %s: %v", key, err)
	}
}

// content is all live entries as text.
func content(s *Store) string {
	var b strings.Builder
	s.Each("", "", func(e *Entry) bool {
		if !e.Deleted {
			fmt.Fprintf(&b, "%s=%s ", e.Key, e.Value)
		}
		return true
	})
	return b.String()
}

// ask connects a store with another one, as the network does.
func ask(now time.Time, other *Store) Ask {
	return func(question []byte) ([]byte, error) {
		answer, _, err := other.Answer(now, AllEntries, question, MaxAnswer)
		return answer, err
	}
}

func compare(t *testing.T, now time.Time, s, other *Store) Compared {
	t.Helper()
	c, err := s.Compare(now, AllEntries, ask(now, other))
	if err != nil {
		t.Fatalf("compare: %v", err)
	}
	return c
}

func TestWrite(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	first := put(t, s, start, "app/x", "1")
	zero, other := Version(0), first.Version+9
	large := make([]byte, MaxValue+1)
	for _, tt := range []struct {
		name  string
		write Write
		want  string // part of the error
	}{
		{"empty key", Write{}, "empty"},
		{"long key", Write{Key: strings.Repeat("k", MaxKey+1)}, "limit is 512"},
		{"control character", Write{Key: "a\nb"}, "control character"},
		{"no UTF-8", Write{Key: "a\xff"}, "UTF-8"},
		{"reserved", Write{Key: "_service/x"}, "reserved"},
		{"large value", Write{Key: "x", Value: large}, "512 KiB"},
		{"exists", Write{Key: "app/x", If: &zero}, "written by a"},
		{"other version", Write{Key: "app/x", If: &other}, "written by a"},
		{"does not exist", Write{Key: "app/y", If: &other}, "does not exist"},
	} {
		if _, err := s.Write(start, tt.write); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got error %v, want one with %q", tt.name, err, tt.want)
		}
	}
	if _, err := s.Write(start, Write{Key: "app/x", Value: []byte("2"), If: &first.Version}); err != nil {
		t.Errorf("write with the present version: %v", err)
	}
	if got := content(s); got != "app/x=2 " {
		t.Errorf("got %q, want app/x=2", got)
	}
	if _, err := s.Freeze(start, "maintenance"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write(start, Write{Key: "y"}); !errors.Is(err, ErrFrozen) || !strings.Contains(err.Error(), `frozen by "a" at 2026-03-01T12:00:00Z: "maintenance"`) {
		t.Errorf("write to a frozen store: got %v, want %v with the reason", err, ErrFrozen)
	}
	if _, err := s.Thaw(start); err != nil {
		t.Fatal(err)
	}
	put(t, s, start, "y", "")
}

func TestOneKeyTwiceInAWrite(t *testing.T) {
	t.Parallel()
	set, del := Write{Key: "k", Value: []byte("1")}, Write{Key: "k", Delete: true}
	for _, tt := range []struct {
		writes []Write
		want   string
	}{{[]Write{set, del}, ""}, {[]Write{del, set}, "k=1 "}, {[]Write{set, del, del, set}, "k=1 "}} {
		s := newStore("a")
		entries, err := s.Write(start, tt.writes...)
		if err != nil {
			t.Fatal(err)
		}
		other := newStore("b")
		if m := other.Merge(start, entries...); len(m.Lost) > 0 {
			t.Errorf("%v: the writes count as concurrent", tt.writes)
		}
		wantContent(t, tt.want, s, other)
	}
}

// putReserved is put for a key of the agent.
func putReserved(t *testing.T, s *Store, now time.Time, key, value string) *Entry {
	t.Helper()
	entries, err := s.WriteReserved(now, Write{Key: key, Value: []byte(value)})
	if err != nil || len(entries) != 1 {
		t.Fatalf("put %s: %v, %v", key, entries, err)
	}
	return entries[0]
}

// valueAt returns an entry that the agent "other" has created at a time.
func valueAt(written time.Time, key, value string) *Entry {
	version := versionAt(written)
	return &Entry{Key: key, Value: []byte(value), Version: version, Created: version, Writer: "other"}
}

// tombstoneAt returns a deletion that the agent "other" has made at a time.
func tombstoneAt(written time.Time, key string) *Entry {
	return &Entry{Key: key, Version: versionAt(written), Writer: "other", Deleted: true}
}

// keysOf returns the keys of entries as text. A tombstone has a "-" before its key.
func keysOf(entries []*Entry) string {
	keys := make([]string, len(entries))
	for i, e := range entries {
		keys[i] = e.Key
		if e.Deleted {
			keys[i] = "-" + e.Key
		}
	}
	return strings.Join(keys, " ")
}

// valuesOf returns the values of entries as text.
func valuesOf(entries []*Entry) string {
	values := make([]string, len(entries))
	for i, e := range entries {
		values[i] = string(e.Value)
	}
	return strings.Join(values, " ")
}

// storedKeys is keysOf for all entries of a store.
func storedKeys(s *Store) string { return keysOf(s.selected(func(string) bool { return true })) }

func TestOneInvalidWriteFailsAll(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]Write{
		"invalid key":      {Key: "a\nb"},
		"key of the agent": {Key: TokenPrefix + "admin"},
		"large value":      {Key: "k", Value: make([]byte, MaxValue+1)},
		"failed condition": {Key: "k", If: new(Version(7))},
		"no room for both": {Key: "k", Value: make([]byte, 500)},
	} {
		s := New(Config{Writer: "a", Limit: 1000, TombstoneTTL: ttl})
		entries, err := s.Write(start, Write{Key: "valid", Value: make([]byte, 500)}, write)
		if err == nil || len(entries) > 0 || storedKeys(s) != "" {
			t.Errorf("%s: got %v, and the store has %q", name, err, storedKeys(s))
		}
	}
}

// Other agents would drop such an entry as damaged.
func TestAgentCannotWriteInvalidKey(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	_, err := s.WriteReserved(start, Write{Key: "_valid"}, Write{Key: ServicePrefix + "a\nb"})
	if !errors.Is(err, ErrKey) || storedKeys(s) != "" {
		t.Errorf("got %v, and the store has %q", err, storedKeys(s))
	}
}

func TestVersionsInTheLifeOfAKey(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	var last Entry
	for _, step := range []struct {
		name            string
		delete, creates bool
	}{
		{name: "creation", creates: true},
		{name: "change"},
		{name: "deletion", delete: true},
		{name: "second creation", creates: true},
	} {
		_, err := s.Write(start, Write{Key: "k", Value: []byte("v"), Flags: 7, Delete: step.delete})
		if err != nil {
			t.Fatal(err)
		}
		got := s.Get("k")

		want := Entry{Key: "k", Writer: "a", Deleted: step.delete}
		want.Version, want.Previous, want.Created = got.Version, last.Version, last.Created
		if step.creates {
			want.Created = got.Version
		}
		if !step.delete {
			want.Value, want.Flags = []byte("v"), 7
		}
		if !reflect.DeepEqual(got, want.seal()) {
			t.Errorf("%s: got %+v, want %+v", step.name, got, want)
		}
		last = *got
	}
}

func TestConditionalWrite(t *testing.T) {
	t.Parallel()
	version := versionAt(start)
	for _, tt := range []struct {
		key       string
		condition Version
		have      Version // the write succeeds if this is the condition
	}{
		{"present", version, version},
		{"present", version - 1, version},
		{"present", version + 1, version},
		{"present", 0, version},
		{"deleted", 0, 0},
		{"deleted", version, 0},
		{"missing", 0, 0},
		{"missing", version, 0},
	} {
		for _, deletes := range []bool{false, true} {
			s := newStore("a")
			s.Load(valueAt(start, "present", "1"), tombstoneAt(start, "deleted"))
			_, err := s.Write(start, Write{Key: tt.key, If: &tt.condition, Delete: deletes})

			var want *VersionError
			if tt.have != tt.condition {
				want = &VersionError{Key: tt.key, Want: tt.condition, Have: tt.have}
				if tt.have != 0 {
					want.Writer = "other"
				}
			}
			got, _ := errors.AsType[*VersionError](err)
			if (err == nil) != (want == nil) || !reflect.DeepEqual(got, want) {
				t.Errorf("%+v, deletion %t: got %v, want %v", tt, deletes, err, want)
			}
		}
	}
}

// A tombstone of Bury is only the opinion of another agent, so the owner's deletion replaces it.
func TestWhichDeletionsWriteATombstone(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		"_present": "-_present",
		"_buried":  "-_buried",
		"_deleted": "",
		"_missing": "",
	} {
		s := newStore("a")
		s.Load(valueAt(start, "_present", "1"), valueAt(start, "_buried", "1"))
		s.Load(tombstoneAt(start, "_deleted"))
		s.Bury(start, "_buried")

		entries, err := s.WriteReserved(start, Write{Key: key, Delete: true})
		if err != nil || keysOf(entries) != want {
			t.Errorf("%s: got %q, %v; want %q", key, keysOf(entries), err, want)
		}
	}
}

// No agent could decode a version above maxVersion.
func TestNoWriteAfterTheLastVersion(t *testing.T) {
	t.Parallel()
	for left, want := range map[Version]error{0: errClock, 4000: errClock, 5000: nil} {
		s := newStore("a")
		s.Load(&Entry{Key: "k", Version: maxVersion - left, Writer: "other"})
		if _, err := s.Write(start, Write{Key: "k"}); !errors.Is(err, want) {
			t.Errorf("with %d versions left: got %v, want %v", left, err, want)
		}
	}
}

func TestLoadKeepsTheNewestVersionSilently(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Load(valueAt(start, "k", "old"), valueAt(start.Add(time.Hour), "k", "new"))
	s.Load(valueAt(start.Add(time.Minute), "k", "between"))

	if got := valuesOf(s.History("k")); got != "new" || s.Changes() != 0 {
		t.Errorf("got the values %q and %d changes, want only the newest value", got, s.Changes())
	}
}

func TestEach(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for _, key := range []string{"c", "b/3", "b/1", "b/", "a"} {
		put(t, s, start, key, "")
	}
	s.Load(tombstoneAt(start, "b/2"))

	for _, tt := range []struct{ prefix, after, stopAt, want string }{
		{want: "a b/ b/1 -b/2 b/3 c"},
		{prefix: "b/", want: "b/ b/1 -b/2 b/3"},
		{prefix: "b/", after: "a", want: "b/ b/1 -b/2 b/3"},
		{prefix: "b/", after: "b/1", want: "-b/2 b/3"},
		{prefix: "b/", after: "b/3"},
		{prefix: "b/", stopAt: "b/1", want: "b/ b/1"},
	} {
		var got []*Entry
		s.Each(tt.prefix, tt.after, func(e *Entry) bool {
			got = append(got, e)
			return e.Key != tt.stopAt
		})
		if keysOf(got) != tt.want {
			t.Errorf("%+v: got %q", tt, keysOf(got))
		}
	}
}

func TestStatsCountEachBudgetApart(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	put(t, s, start, "kept", "old")
	put(t, s, start, "gone", "1")
	remove(t, s, start, "gone")
	putReserved(t, s, start, "_own", "12")
	putReserved(t, s, start, "_site/us", "123")
	concurrent := valueAt(start.Add(time.Second), "kept", "value")
	s.Merge(start, concurrent)

	want := Stats{
		Entries:        1,
		Tombstones:     1,
		Size:           2*160 + len("kept"+"value"+"gone"),
		Limit:          1 << 20,
		TombstonesSize: 160 + len("gone"),
		ReservedSize:   160 + len("_own"+"12"),
		CopiesSize:     160 + len("_site/us"+"123"),
		Digest:         s.Digest(),
		Newest:         concurrent.Version,
		Conflicts:      1,
	}
	if got := s.Stats(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
