package kv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// TestRoomPredictsWrites: a write is accepted exactly if Growth and Free say so.
func TestRoomPredictsWrites(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	s := New(Config{Writer: "a", Limit: 5000, TombstoneTTL: time.Hour})
	now, refused := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 0
	for i := range 5000 {
		now = now.Add(time.Duration(r.IntN(600)) * time.Second)
		w := Write{Key: fmt.Sprint(r.IntN(30)), Value: make([]byte, r.IntN(600)), Delete: r.IntN(3) == 0}
		growth, _ := s.Growth(now, w.Key, len(w.Value))
		fits := growth <= 0 || growth <= s.Free(now)
		if _, err := s.Write(now, w); !w.Delete && fits != (err == nil) {
			t.Fatalf("write %d: predicted to fit: %t, got %v", i, fits, err)
		} else if err != nil {
			refused++
		}
	}
	if refused == 0 {
		t.Error("the store was never full")
	}
}

func TestPredictionsRejectInvalidWrites(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for _, tt := range []struct {
		key  string
		size int
		want error
	}{
		{"k", 0, nil},
		{"k", MaxValue, nil},
		{"k", MaxValue + 1, ErrValueSize},
		{"", 0, ErrKey},
		{TokenPrefix + "admin", 0, ErrKey},
	} {
		_, growthErr := s.Growth(start, tt.key, tt.size)
		admitsErr := s.Admits(start, Write{Key: tt.key, Value: make([]byte, tt.size)})
		if !errors.Is(growthErr, tt.want) || !errors.Is(admitsErr, tt.want) {
			t.Errorf("%+v: got %v and %v", tt, growthErr, admitsErr)
		}
	}
	if _, err := s.Growth(start, "k", -1); !errors.Is(err, ErrValueSize) {
		t.Errorf("a negative size: got %v", err)
	}
}

// Free has counted a tombstone that may be forgotten, so Growth must not subtract it again.
func TestGrowthOverATombstone(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Load(tombstoneAt(start, "k"))
	for age, want := range map[time.Duration]int{ttl - time.Second: 5, ttl: Size("k", nil) + 5} {
		if got, err := s.Growth(start.Add(age), "k", 5); got != want || err != nil {
			t.Errorf("after %v: got %d, %v; want %d", age, got, err, want)
		}
	}
}
