package kv

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestProtectedKeys(t *testing.T) {
	t.Parallel()
	v1, v2, wrong := []byte("v1"), []byte("v2"), Version(7)
	for name, tc := range map[string]struct {
		writes  []Write
		force   bool
		written []string
		err     any // a pointer to the type of the error
	}{
		"another value":           {writes: []Write{{Key: "plain", Value: v2}, {Key: "k", Value: v2}}, err: new(*ProtectedError)},
		"other flags":             {writes: []Write{{Key: "k", Value: v1, Flags: 1}}, err: new(*ProtectedError)},
		"a deletion":              {writes: []Write{{Key: "k", Delete: true}}, err: new(*ProtectedError)},
		"protect again":           {writes: []Write{{Key: "k", Value: v2, Protect: true}}, err: new(*ProtectedError)},
		"an empty first value":    {writes: []Write{{Key: "absent"}}, err: new(*ProtectedError)},
		"a failed condition":      {writes: []Write{{Key: "k", Value: v1, If: &wrong}}, err: new(*VersionError)},
		"the same value":          {writes: []Write{{Key: "k", Value: v1}, {Key: "plain", Value: v1}}, written: []string{"plain"}},
		"the same value by force": {writes: []Write{{Key: "k", Value: v1}}, force: true},
		"nothing to delete":       {writes: []Write{{Key: "absent", Delete: true}}},
		"only a new mark":         {writes: []Write{{Key: "plain", Value: v1, Protect: true}}, written: []string{"_protect/plain"}},
		"a longer key":            {writes: []Write{{Key: "k/x", Value: v2}}, written: []string{"k/x"}},
		"there and back by force": {writes: []Write{{Key: "k", Value: v2}, {Key: "k", Value: v1}}, force: true, written: []string{"k", "k"}},
	} {
		s := New(Config{Writer: "a", Limit: 1 << 20, TombstoneTTL: time.Hour})
		_, err := s.Write(start, Write{Key: "k", Value: v1, Protect: true}, Write{Key: "plain", Value: v1})
		if _, markErr := s.Protect(start, "absent", true); err != nil || markErr != nil {
			t.Fatal(err, markErr)
		}
		before := s.Digest()
		entries, err := s.writeUser(start, tc.writes, tc.force)
		var written []string
		for _, e := range entries {
			written = append(written, e.Key)
		}
		if !slices.Equal(written, tc.written) || (tc.err == nil) != (err == nil) || err != nil && !errors.As(err, tc.err) {
			t.Errorf("%s: got %q, %v; want %q, %T", name, written, err, tc.written, tc.err)
		}
		if len(written) == 0 && s.Digest() != before {
			t.Errorf("%s: the store has changed", name)
		}
	}
}

func TestLimitsOfMarks(t *testing.T) {
	t.Parallel()
	s := New(Config{Writer: "a", Limit: 1 << 24, TombstoneTTL: time.Hour})
	for _, key := range []string{"", "_external/a", strings.Repeat("k", MaxKey)} {
		if _, err := s.Write(start, Write{Key: key, Protect: true}); !errors.Is(err, ErrKey) || s.Get(key) != nil {
			t.Errorf("%.20q: got %v, want %v and no entry", key, err, ErrKey)
		}
	}
	writes := make([]Write, maxMarks)
	for i := range writes {
		writes[i] = Write{Key: strconv.Itoa(i), Protect: true}
	}
	if _, err := s.Write(start, writes...); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Protect(start, "more", true); err == nil || s.Protected("more") {
		t.Errorf("one mark above the limit: got %v, want an error", err)
	}
}

func TestProtectAndUnprotect(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for _, step := range []struct {
		key           string
		protect       bool
		written, keys string
	}{
		{"app/x", true, "_protect/app/x", "[app/x]"},
		{"app/x", true, "", "[app/x]"},
		{"db/x", true, "_protect/db/x", "[app/x]"},
		{"app/a", true, "_protect/app/a", "[app/a app/x]"},
		{"app/x", false, "-_protect/app/x", "[app/a]"},
		{"app/x", false, "", "[app/a]"},
	} {
		entries, err := s.Protect(start, step.key, step.protect)
		keys := fmt.Sprint(s.ProtectedKeys("app/"))
		if err != nil || keysOf(entries) != step.written || keys != step.keys {
			t.Errorf("%+v: wrote %q, %v; the protected keys are %s", step, keysOf(entries), err, keys)
		}

		_, err = s.Write(start, Write{Key: step.key, Value: []byte("v")})
		if s.Protected(step.key) != step.protect || (err != nil) != step.protect {
			t.Errorf("%+v: protected: %t; a write got %v", step, s.Protected(step.key), err)
		}
	}
}

// The key of the mark must be valid, too.
func TestWhichKeysCanBeProtected(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("k", MaxKey-len(ProtectPrefix))
	for key, want := range map[string]error{longest: nil, longest + "k": ErrKey, "_k": ErrKey, "": ErrKey} {
		for _, protect := range []bool{true, false} {
			if _, err := newStore("a").Protect(start, key, protect); !errors.Is(err, want) {
				t.Errorf("%.10q with %d bytes, protect %t: got %v", key, len(key), protect, err)
			}
		}
	}
}

func TestEachProtectedKeyCountsOnce(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	entries, err := s.Write(start,
		Write{Key: "b", Protect: true}, Write{Key: "a", Protect: true}, Write{Key: "b", Protect: true})
	if want := "b a b _protect/a _protect/b"; err != nil || keysOf(entries) != want {
		t.Fatalf("got %q, %v; want %q", keysOf(entries), err, want)
	}

	_, err = s.Write(start, Write{Key: "a", Flags: 1}, Write{Key: "b", Flags: 1}, Write{Key: "a", Flags: 2})
	if refusal, ok := errors.AsType[*ProtectedError](err); !ok || !slices.Equal(refusal.Keys, []string{"a", "b"}) {
		t.Errorf("got %v, want the keys a and b", err)
	}
}

// Agents that protect keys at the same time can exceed the limit together.
func TestStoreWithTooManyMarksAcceptsWrites(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for i := range maxMarks + 1 {
		s.Load(valueAt(start, ProtectPrefix+strconv.Itoa(i), ""))
	}
	if _, err := s.Write(start, Write{Key: "plain"}); err != nil {
		t.Error(err)
	}
}
