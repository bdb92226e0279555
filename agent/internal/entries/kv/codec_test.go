package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// Stored files and agents of the last release have this encoding. It must not change.
func TestEncodingOfReleases(t *testing.T) {
	t.Parallel()
	// The key, the version, its distances to Previous and Created, the writer, and the flags.
	const head = "\x05app/x" + "\xe8\x07" + "\x64" + "\xc8\x01" + "\x05web-1" + "\x07"
	value, tombstone := sample(), sample()
	tombstone.Value, tombstone.Deleted = nil, true

	for want, e := range map[string]*Entry{
		"\x00" + head + "\x05value": value.seal(),
		"\x01" + head + "\x00":      tombstone.seal(),
	} {
		if got := e.Append(nil); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
		checkSurvives(t, e)
	}
}

func TestInvalidEntriesAreRejected(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Entry){
		"no key":            func(e *Entry) { e.Key = "" },
		"long key":          func(e *Entry) { e.Key = strings.Repeat("k", MaxKey+1) },
		"control character": func(e *Entry) { e.Key = "a\nb" },
		"large value":       func(e *Entry) { e.Value = make([]byte, MaxValue+1) },
		"long writer":       func(e *Entry) { e.Writer = strings.Repeat("w", maxWriter+1) },
		"no version":        func(e *Entry) { e.Version, e.Previous, e.Created = 0, 0, 0 },
		"large version":     func(e *Entry) { e.Version = maxVersion + 1 },
		"replaces a later":  func(e *Entry) { e.Previous = e.Version + 1 },
		"created later":     func(e *Entry) { e.Created = e.Version + 1 },
	} {
		e := sample()
		change(e)
		if _, err := Decode(e.Append(nil)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s, in a file: got %v", name, err)
		}
		if _, _, err := DecodeMessage(e.Append(nil)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s, in a message: got %v", name, err)
		}
		_, _, err := DecodeMessage(e.AppendMessage(nil, "b", 1))
		if len(e.Value) <= MaxValue && !errors.Is(err, ErrDamaged) {
			t.Errorf("%s, in an announcement: got %v", name, err)
		}
	}
}

func TestLastVersionIsValid(t *testing.T) {
	t.Parallel()
	e := Entry{Key: "k", Version: maxVersion, Previous: maxVersion, Created: maxVersion}
	checkSurvives(t, e.seal())
}

func TestCutOrExtendedEncodingIsRejected(t *testing.T) {
	t.Parallel()
	e := sample().seal()
	tail := *e
	tail.omitted = 2
	for name, whole := range map[string][]byte{
		"entry":        e.Append(nil),
		"announcement": e.AppendMessage(nil, "b", 1),
		"tail":         tail.AppendMessage(nil, "b", 1000),
		"bound":        e.AppendBound(nil, ID{Name: "id"}, "b", 1000),
	} {
		invalid := [][]byte{append(bytes.Clone(whole), 0)}
		for length := range whole {
			invalid = append(invalid, whole[:length])
		}

		for _, b := range invalid {
			_, fileErr := Decode(b)
			_, _, messageErr := DecodeMessage(b)
			if !errors.Is(fileErr, ErrDamaged) || !errors.Is(messageErr, ErrDamaged) {
				t.Errorf("%s, %d of %d bytes: got %v and %v", name, len(b), len(whole), fileErr, messageErr)
			}
		}
	}
}

// Without the name of an agent to ask, the receiver would store the entry with an empty value.
func TestAnnouncementNeedsItsSource(t *testing.T) {
	t.Parallel()
	if _, _, err := DecodeMessage(sample().seal().AppendMessage(nil, "", 1)); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want %v", err, ErrDamaged)
	}
}

func TestMessageAboveTheLimitIsAnAnnouncement(t *testing.T) {
	t.Parallel()
	e := sample()
	e.Writer = strings.Repeat("w", 300) // so the encoding is larger than the size in the store
	e.seal()
	tail := *e
	tail.omitted = 2

	const before = "earlier bytes"
	for name, appendMessage := range map[string]func(b []byte, limit int) []byte{
		"entry": func(b []byte, limit int) []byte { return e.AppendMessage(b, "b", limit) },
		"tail":  func(b []byte, limit int) []byte { return tail.AppendMessage(b, "b", limit) },
		"bound": func(b []byte, limit int) []byte { return e.AppendBound(b, ID{}, "b", limit) },
	} {
		whole := string(appendMessage(nil, 1000))
		if got := appendMessage([]byte(before), len(whole)); string(got) != before+whole {
			t.Errorf("%s, at the limit: got %q", name, got)
		}

		message := appendMessage([]byte(before), len(whole)-1)
		got, from := received(t, message[len(before):])
		if from != "b" || got.sum != e.sum || got.Writer != e.Writer || got.Value != nil {
			t.Errorf("%s, above the limit: got %+v from %q", name, got, from)
		}
	}
}

// The decoder shares the memory of a key that has the name of the writer.
func TestWriterIsIndependentOfTheKey(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"_service/web-1/http", "_service/web-2/http", "_service/web", "web-1"} {
		e := sample()
		e.Key = key
		checkSurvives(t, e.seal())
	}
}

// Only an announcement has other data in place of its writer.
func TestFlagsOfAnnouncementsDoNotAffectWholeEntries(t *testing.T) {
	t.Parallel()
	for _, flag := range []byte{flagTail, flagBound} {
		e := sample()
		encoded := e.Append(nil)
		encoded[0] |= flag
		if got, err := Decode(encoded); err != nil || !reflect.DeepEqual(got, e.seal()) {
			t.Errorf("flag %d: got %+v, %v", flag, got, err)
		}

		e.Writer = strings.Repeat("w", maxWriter+1)
		encoded = e.Append(nil)
		encoded[0] |= flag
		if _, err := Decode(encoded); !errors.Is(err, ErrDamaged) {
			t.Errorf("flag %d with a long writer: got %v", flag, err)
		}
	}
}

func TestLengthAboveTheLimitIsNoEmptyValue(t *testing.T) {
	t.Parallel()
	encoded := binary.AppendUvarint(sample().appendHead(nil, 0), MaxValue+1)
	if e, err := Decode(encoded); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %+v, %v", e, err)
	}
}
