package kv

import (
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
