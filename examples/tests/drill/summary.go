package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// summary has the results of the drills of a run.
type summary struct {
	passed  int
	failed  []string       // the first line of each report
	skipped map[string]int // by reason
}

func (s summary) String() string {
	var details strings.Builder
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(s.skipped)) {
		skipped += s.skipped[reason]
		fmt.Fprintf(&details, "  %d skipped: %s\n", s.skipped[reason], reason)
	}
	for _, line := range s.failed {
		fmt.Fprintf(&details, "  %s\n", line)
	}
	return fmt.Sprintf("drill: %d passed, %d failed, %d skipped\n%s",
		s.passed, len(s.failed), skipped, &details)
}

// err returns why the run has failed, or nil.
func (s summary) err(ci bool) error {
	switch {
	case len(s.failed) > 0:
		return fmt.Errorf("%d failed", len(s.failed))
	case ci && len(s.skipped) > 0:
		return errors.New("with CI=true, no drill may be skipped")
	}
	return nil
}
