package kv

import (
	"errors"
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
