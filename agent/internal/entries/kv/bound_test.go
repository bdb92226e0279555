package kv

import (
	"bytes"
	"testing"
	"time"
)

// Earlier releases drop a message with more than maxWriter bytes in place of the writer.
func TestBoundMessages(t *testing.T) {
	t.Parallel()
	const limit = 1300
	id := ID{Name: "id"}
	for size, inMessage := range map[int]bool{0: true, maxBound: true, maxBound + 1: true, 1024: true, limit - 50: false, MaxValue: false} {
		written, err := New(Config{Writer: "a", Limit: 4 * MaxValue}).Write(time.Now(), Write{Key: "k", Value: make([]byte, size)})
		if err != nil {
			t.Fatal(err)
		}
		e := written[0]
		msgs := e.BoundPair(id, limit)
		if msgs == nil {
			msgs = [][]byte{e.AppendBound(nil, id, "b", limit)}
		}
		carried, announced := false, false
		for _, msg := range msgs {
			head, from, err := DecodeMessage(msg)
			if err != nil {
				t.Fatalf("%d bytes: %v", size, err)
			}
			announced = announced || len(head.Writer) <= maxWriter && head.sum == e.sum && from != ""
			whole, tag, _ := Unbind(msg, head, from)
			carried = carried || whole != nil && tag == id.Tag() && bytes.Equal(whole.Append(nil), e.Append(nil))
		}
		if length := len(bytes.Join(msgs, nil)); carried != inMessage || !announced || length > limit {
			t.Errorf("%d bytes: value in a message: %t, announced to earlier releases: %t, length %d", size, carried, announced, length)
		}
	}
}
