package kv

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"
	"time"
)

const tailKey = "_member/a/web"

var oldStart, newStart = strings.Repeat("o", 300), strings.Repeat("n", 300)

func putTail(t *testing.T, s *Store, after time.Duration, stable, tail string) *Entry {
	t.Helper()
	entries, err := s.WriteReserved(start.Add(after), Write{Key: tailKey, Value: []byte(stable + tail), Stable: len(stable)})
	if err != nil {
		t.Fatal(err)
	}
	return entries[0]
}

func received(t *testing.T, message []byte) (e *Entry, from string) {
	t.Helper()
	e, from, err := DecodeMessage(message)
	if err != nil {
		t.Fatal(err)
	}
	return e, from
}

func TestWhenOnlyTheTailIsSent(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		after        time.Duration
		stable, tail string
		earlier      bool
		want         bool
	}{
		"same start":           {after: time.Minute, stable: oldStart, tail: "2", want: true},
		"longest tail":         {after: time.Minute, stable: oldStart, tail: strings.Repeat("2", maxTail), want: true},
		"tail too long":        {after: time.Minute, stable: oldStart, tail: strings.Repeat("2", maxTail+1)},
		"another start":        {after: time.Minute, stable: newStart, tail: "2"},
		"start on its way":     {after: startSpreads / 2, stable: oldStart, tail: "2"},
		"earlier release":      {after: time.Minute, stable: oldStart, tail: "2", earlier: true},
		"long after a release": {after: 2 * earlierMemory, stable: oldStart, tail: "2", earlier: true, want: true},
	} {
		s := newStore("a")
		putTail(t, s, 0, oldStart, "1")
		if tc.earlier {
			if _, _, err := s.Answer(start, AllEntries, append([]byte{askDigest}, make([]byte, 16)...), MaxAnswer); err != nil {
				t.Fatal(err)
			}
		}
		message := putTail(t, s, tc.after, tc.stable, tc.tail).AppendMessage(nil, "a", 1300)
		if e, _ := received(t, message); e.Partial() != tc.want || bytes.Contains(message, []byte(tc.stable)) == tc.want {
			t.Errorf("%s: got the message %q", name, message)
		}
	}
}

func TestMergeTail(t *testing.T) {
	t.Parallel()
	writer := newStore("a")
	other := putTail(t, writer, 0, oldStart, "0")
	first := putTail(t, writer, time.Minute, newStart, "1")
	second := putTail(t, writer, 2*time.Minute, newStart, "2")
	third := putTail(t, writer, 2*time.Minute, newStart, "3")
	later := putTail(t, writer, 3*time.Minute, oldStart, "4")
	message := third.AppendMessage(nil, "a", 1300)
	for name, tc := range map[string]struct {
		has             []*Entry
		new, incomplete int
	}{
		"previous version": {[]*Entry{second}, 1, 0},
		"earlier version":  {[]*Entry{first}, 1, 0},
		"another start":    {[]*Entry{other}, 0, 1},
		"no version":       {nil, 0, 1},
		"same version":     {[]*Entry{third}, 0, 0},
		"later version":    {[]*Entry{later}, 0, 0},
	} {
		s := newStore("b")
		s.Merge(start, tc.has...)
		before := s.Get(tailKey)
		e, _ := received(t, message)
		m := s.Merge(start, e)
		switch got := s.Get(tailKey); {
		case len(m.New) != tc.new || len(m.Incomplete) != tc.incomplete:
			t.Errorf("%s: got %+v", name, m)
		case tc.new == 0 && got != before, tc.new == 1 && !bytes.Equal(got.Append(nil), third.Append(nil)):
			t.Errorf("%s: the store has %+v", name, got)
		case tc.new == 1 && !bytes.Equal(got.AppendMessage(nil, "b", 1300), message): // or members would not recognise the copy
			t.Errorf("%s: another message is forwarded", name)
		}
	}
}

// Earlier releases ignore the flag. They get an announcement, by which they can fetch the entry.
func TestTailIsAnAnnouncement(t *testing.T) {
	t.Parallel()
	writer, reader := newStore("a"), newStore("b")
	stable := strings.Repeat("s", 100_000) // the longest number
	reader.Merge(start, putTail(t, writer, 0, stable, "1"))
	message := putTail(t, writer, time.Minute, stable, strings.Repeat("2", maxTail)).AppendMessage(nil, "c", 1300)
	if !bytes.Contains(message, binary.AppendUvarint(nil, maxWriter)) || message[0] != flagAnnounced|flagTail {
		t.Fatalf("got the message %q", message)
	}
	message[0] &^= flagTail
	e, from := received(t, message)
	err := reader.Fetch([]*Entry{e}, ask(start, writer), func(whole []*Entry) bool { return len(reader.Merge(start, whole...).New) > 0 })
	if err != nil || from != "a" || reader.Digest() != writer.Digest() {
		t.Errorf("fetched from %q: %v; the store has %.40q", from, err, reader.Get(tailKey).Value)
	}
}
