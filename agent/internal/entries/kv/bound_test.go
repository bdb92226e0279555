package kv

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"
)

func TestBoundMessages(t *testing.T) {
	t.Parallel()
	const limit = 1300
	id := ID{Name: "id"}
	for size, inMessage := range map[int]bool{0: true, maxWriter: true, 1024: true, limit - 50: true, limit - 10: false, MaxValue: false} {
		written, err := New(Config{Writer: "a", Limit: 4 * MaxValue}).Write(time.Now(), Write{Key: "k", Value: make([]byte, size)})
		if err != nil {
			t.Fatal(err)
		}
		e := written[0]
		msg := e.AppendBound(nil, id, "b", limit)
		head, from := received(t, msg)
		whole, tag, _ := Unbind(msg, head, from)
		carried := whole != nil && tag == id.Tag() && bytes.Equal(whole.Append(nil), e.Append(nil))
		announced := whole == nil && head.sum == e.sum && from == "b"
		if carried != inMessage || announced == inMessage || len(msg) > limit {
			t.Errorf("%d bytes: value in the message: %t, only announced: %t, length %d", size, carried, announced, len(msg))
		}
	}
}

// Agents compare the tag in a message with that of their store, so it must not change.
func TestTagOfReleases(t *testing.T) {
	t.Parallel()
	if got := (ID{Name: "0123456789abcdef", Birth: "ignored"}).Tag(); got != 0x5ff6c45c9b635362 {
		t.Errorf("got %#x", got)
	}
}

func TestUnbind(t *testing.T) {
	t.Parallel()
	value, tombstone := sample().seal(), sample().burial()
	bound := func(e *Entry) []byte { return e.AppendBound(nil, ID{Name: "id"}, "b", 1000) }
	replace := func(old, with string) []byte {
		return bytes.Replace(bound(value), []byte(old), []byte(with), 1)
	}
	withoutTag := tombstone.AppendMessage(nil, tombstone.Writer, 1)
	withoutTag[0] |= flagBound

	for name, tt := range map[string]struct {
		message []byte
		want    *Entry
		err     error
	}{
		"a value":         {message: bound(value), want: value},
		"a tombstone":     {message: bound(tombstone), want: tombstone},
		"a plain entry":   {message: value.Append(nil)},
		"an announcement": {message: value.AppendMessage(nil, "b", 1)},
		"a changed value": {message: replace("value", "other"), err: ErrDamaged},
		"another writer":  {message: replace("web-1", "web-2"), err: ErrDamaged},
		"no tag":          {message: withoutTag, err: ErrDamaged},
	} {
		announced, from := received(t, tt.message)
		got, _, err := Unbind(tt.message, announced, from)
		if !errors.Is(err, tt.err) || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
