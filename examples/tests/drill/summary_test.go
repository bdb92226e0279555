package main

import (
	"strings"
	"testing"
)

func TestSummary(t *testing.T) {
	skipped := summary{passed: 1, skipped: map[string]int{"no nft": 2}}
	for _, tt := range []struct {
		summary   summary
		ci, fails bool
		prints    string
	}{
		{summary{passed: 3}, true, false, "3 passed, 0 failed, 0 skipped"},
		{skipped, false, false, "1 passed, 0 failed, 2 skipped"},
		{skipped, true, true, "2 skipped: no nft"},
		{summary{failed: []string{"FAIL move 1"}}, false, true, "FAIL move 1"},
	} {
		err := tt.summary.err(tt.ci)
		if (err != nil) != tt.fails || !strings.Contains(tt.summary.String(), tt.prints) {
			t.Errorf("CI=%v: got %v and %q, want %q", tt.ci, err, tt.summary, tt.prints)
		}
	}
}
