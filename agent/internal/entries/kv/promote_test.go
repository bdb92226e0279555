package kv

import (
	"strings"
	"testing"
	"time"
)

func TestPromote(t *testing.T) {
	t.Parallel()
	now := start.Add(ttl)
	for name, tt := range map[string]struct {
		candidate *Entry
		stored    bool
		fails     bool
	}{
		"a protected key":         {candidate: valueAt(now, "protected", "new"), stored: true},
		"half of the TTL old":     {candidate: valueAt(now.Add(-ttl/2), "k", "new"), stored: true},
		"older":                   {candidate: valueAt(now.Add(-ttl/2-time.Second), "k", "new"), fails: true},
		"the key has moved on":    {candidate: valueAt(now.Add(-time.Hour), "recent", "new")},
		"a key of the agent":      {candidate: valueAt(now, TokenPrefix+"admin", "new"), fails: true},
		"no room below the limit": {candidate: valueAt(now, "k", strings.Repeat("v", 700)), fails: true},
	} {
		s := New(Config{Writer: "a", Limit: 1000, TombstoneTTL: ttl})
		if _, err := s.Write(start, Write{Key: "protected", Protect: true}); err != nil {
			t.Fatal(err)
		}
		put(t, s, now, "recent", "")

		entries, err := s.Promote(now, *tt.candidate)
		stored := s.Get(tt.candidate.Key).Stamp() == tt.candidate.Stamp()
		if (err != nil) != tt.fails || stored != tt.stored || stored != (len(entries) == 1) {
			t.Errorf("%s: got %q, %v; stored: %t", name, keysOf(entries), err, stored)
		}
	}
}
