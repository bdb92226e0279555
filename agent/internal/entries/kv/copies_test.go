package kv

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestLacking(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{answerSize, 1} { // with 1, each answer covers only some of the buckets
		writer := New(Config{Writer: "a", Limit: 64 << 20, TombstoneTTL: ttl})
		peer := New(Config{Writer: "b", Limit: 64 << 20, TombstoneTTL: ttl})
		now := start.Add(2 * ttl)
		put(t, writer, start, "forgotten", "v")
		remove(t, writer, start, "forgotten")

		written := []*Entry{writer.Get("forgotten")}
		var want []*Entry
		for i := range 700 {
			key := fmt.Sprint("k/", i)
			peer.Merge(now, put(t, writer, now, key, "old"))
			e := put(t, writer, now, key, "new")
			written = append(written, e)

			switch i % 5 {
			case 0: // the peer has only the old value
				want = append(want, e)
			case 1:
				peer.Merge(now, e)
			case 2: // the writer is one version further
				peer.Merge(now, e)
				put(t, writer, now, key, "newer")
			case 3: // the peer is
				peer.Merge(now, e)
				put(t, peer, now, key, strings.Repeat("x", i%2*2*inlineSize))
			case 4: // both are
				peer.Merge(now, put(t, writer, now, key, "newer"))
			}
		}

		askPeer := func(question []byte) ([]byte, error) {
			answer, _, err := peer.Answer(now, AllEntries, question, limit)
			return answer, err
		}
		unmatched, err := writer.Unmatched(written, askPeer)
		if err != nil || len(unmatched) >= len(written) {
			t.Fatalf("%d of %d entries are unmatched: %v", len(unmatched), len(written), err)
		}
		if got, err := writer.Lacking(now, unmatched, askPeer); err != nil || !slices.Equal(got, want) {
			t.Errorf("limit %d: got %d entries and %v, want %d", limit, len(got), err, len(want))
		}
	}
}

func TestEmptyAnswerProvesNoCopy(t *testing.T) {
	t.Parallel()
	s := New(Config{Writer: "a", Limit: 1 << 20, TombstoneTTL: time.Hour})
	written := []*Entry{put(t, s, start, "k", "v")}
	for _, answer := range [][]byte{nil, {0, 0}, {1}, {2, 0}} {
		if _, err := s.Lacking(start, written, func([]byte) ([]byte, error) { return answer, nil }); err == nil {
			t.Errorf("the answer %v is accepted", answer)
		}
	}
}
