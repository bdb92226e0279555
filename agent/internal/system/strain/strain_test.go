package strain

import (
	"testing"
	"time"
)

func TestSlowdown(t *testing.T) {
	for name, tt := range map[string]struct {
		late   time.Duration
		rounds int
		rest   time.Duration
		want   int
	}{
		"punctual rounds":           {10 * time.Millisecond, 50, 0, 1},
		"late rounds":               {150 * time.Millisecond, 50, 0, 3},
		"the limit":                 {time.Minute, 50, 0, MaxSlowdown},
		"one pause counts in part":  {time.Minute, 1, 0, 1 + MaxSlowdown/2},
		"the slowdown ends in time": {time.Minute, 50, 11 * time.Second, 1},
	} {
		var s Meter
		now := time.Unix(1e9, 0)
		for range tt.rounds {
			now = now.Add(100 * time.Millisecond)
			s.Note(now, tt.late)
		}
		if got := s.Slowdown(now.Add(tt.rest)); got != tt.want {
			t.Errorf("%s: slowdown %d, want %d", name, got, tt.want)
		}
	}
}
