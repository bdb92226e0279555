package kv

import (
	"fmt"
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
