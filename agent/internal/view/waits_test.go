package view

import (
	"slices"
	"testing"
)

func TestEffectOfEachWaitOnReaders(t *testing.T) {
	t.Parallel()
	incomplete := []Wait{WaitAcceptance, WaitSeeds, WaitSavedMembers, WaitClock, WaitFounding, WaitEntries, WaitSite}
	isolating := []Wait{WaitMajority, WaitComparison}
	for w := range waitCount {
		var c Confidence
		c.Synced = true
		if c.Unready() != "" {
			t.Fatal("an agent without waits is not ready")
		}
		c.Await(w, "first")
		c.Await(w, "second")

		if c.Synced == slices.Contains(incomplete, w) || c.Isolated != slices.Contains(isolating, w) {
			t.Errorf("wait %d: got %+v", w, c)
		}
		if affectsReaders := !c.Synced || c.Isolated; (c.Evidence == "first") != affectsReaders {
			t.Errorf("wait %d: got the evidence %q", w, c.Evidence)
		}
		if c.Reason(w) != "first" || len(c.Waits()) != 1 || c.Unready() == "" {
			t.Errorf("wait %d: got %v", w, c.Waits())
		}
	}
}

func TestNewIsolationEndsTheAnswersForRemainingMembers(t *testing.T) {
	t.Parallel()
	var c Confidence
	c.Isolated = true
	c.Remaining = true
	c.Await(WaitComparison, "new")
	if !c.Isolated || c.Remaining || c.Evidence != "new" {
		t.Errorf("got %+v", c)
	}
}
