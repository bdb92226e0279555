package kv

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// A store that has no space for users' entries still gets all reserved ones.
func TestReservedEntriesPassAFullStore(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	large := New(Config{Writer: "large", Limit: 32 << 20, TombstoneTTL: time.Hour})
	for i := range 400 {
		_, err := large.Write(now, Write{Key: fmt.Sprint("user", i), Value: make([]byte, 7000+i*5)})
		_, err2 := large.WriteReserved(now, Write{Key: fmt.Sprint("_own", i), Value: make([]byte, i*25)})
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
	}
	for _, earlierRelease := range []bool{false, true} {
		small := New(Config{Writer: "small", Limit: 10_000, TombstoneTTL: time.Hour})
		c, err := small.Compare(now, func(question []byte) ([]byte, error) {
			if earlierRelease && question[0] == askReserved {
				return nil, ErrDamaged
			}
			answer, _, err := large.Answer(now, question, MaxAnswer)
			return answer, err
		})
		got, want := small.Stats(), large.Stats().ReservedSize
		if err != nil || c.Rejected == 0 || got.ReservedSize != want || got.Size > 20_000 {
			t.Errorf("earlier release %t: %v, %+v, want %d reserved bytes", earlierRelease, err, got, want)
		}
	}
}

func TestReservedBudget(t *testing.T) {
	t.Parallel()
	s, now := New(Config{Writer: "a", Limit: 1000}), time.Now()
	for size, value, i := MaxValue, make([]byte, MaxValue), 0; size > 0; i++ {
		if _, err := s.WriteReserved(now, Write{Key: fmt.Sprint("_", size, "/", i), Value: value[:size-1]}); err != nil {
			size /= 2
		}
	}
	last := ""
	s.Each("", "", func(e *Entry) bool { last = e.Key; return len(e.Value) > MaxValue/2 })
	if _, err := s.WriteReserved(now, Write{Key: last, Value: make([]byte, MaxValue)}); err != nil {
		t.Errorf("a change in a full store: %v", err)
	}
	if stats := s.Stats(); stats.Entries+stats.Size != 0 || s.Index("") != 1 || len(s.History(last)) != 1 {
		t.Errorf("reserved keys are counted: %+v, index %d", stats, s.Index(""))
	}
	if _, err := s.Write(now, Write{Key: "user"}); err != nil {
		t.Error(err)
	}
}
