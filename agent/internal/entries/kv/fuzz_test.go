package kv

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

// fuzzStore returns a store with a value, a tombstone and a value with a long start.
func fuzzStore(tb testing.TB) *Store {
	tb.Helper()
	s := newStore("a")
	for _, w := range []Write{
		{Key: "key", Value: []byte("value"), Flags: 7},
		{Key: "gone"},
		{Key: "gone", Delete: true},
		{Key: "long/a", Value: []byte(strings.Repeat("start", 8) + "tail")},
	} {
		if _, err := s.Write(start, w); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

// checkSurvives fails unless the entry is the same after it was saved and loaded.
func checkSurvives(t *testing.T, e *Entry) {
	t.Helper()
	want := *e
	want.omitted = 0 // only for messages
	if len(want.Value) == 0 {
		want.Value = nil
	}
	if got, err := Decode(e.Append(nil)); err != nil || !reflect.DeepEqual(*got, want) {
		t.Fatalf("%+v became %+v, %v", e, got, err)
	}
}

func FuzzDecode(f *testing.F) {
	fuzzStore(f).Each("", "", func(e *Entry) bool {
		f.Add(e.Append(nil))
		return true
	})
	f.Fuzz(func(t *testing.T, b []byte) {
		b = bytes.Clone(b)
		e, err := Decode(b)
		if err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		clear(b) // the entry must not share it
		checkSurvives(t, e)
	})
}

// FuzzPush: whatever a store takes from a message, it can save and send on, and it takes it only once.
func FuzzPush(f *testing.F) {
	later := start.Add(time.Minute)
	fuzzStore(f).Each("", "", func(old *Entry) bool {
		e := *old
		e.Version, e.Previous = e.Version+2, e.Version
		e.seal()
		f.Add(e.AppendMessage(nil, "a", 1000))
		f.Add(e.AppendMessage(nil, "a", 1))
		f.Add(e.AppendBound(nil, ID{Name: "id"}, "a", 1000))
		if len(e.Value) > minStart {
			e.omitted = minStart
			f.Add(e.appendTail(nil))
		}
		return true
	})
	f.Fuzz(func(t *testing.T, msg []byte) {
		e, from, err := DecodeMessage(msg)
		if err != nil {
			return
		}
		switch whole, _, err := Unbind(msg, e, from); {
		case whole != nil:
			e = whole
		case err != nil, from != "" && !e.Partial():
			return
		}
		s := fuzzStore(t)
		for _, taken := range s.Merge(later, e).New {
			checkSurvives(t, taken)
			if _, _, err := DecodeMessage(taken.AppendMessage(nil, "b", 1000)); err != nil {
				t.Fatalf("the message for %+v: %v", taken, err)
			}
		}
		if again := s.Merge(later, e).New; len(again) > 0 {
			t.Fatalf("took %+v twice", again[0])
		}
	})
}
