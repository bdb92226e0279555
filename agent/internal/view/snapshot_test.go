package view_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
)

// assessor returns a fixed assessment.
type assessor struct{ view.Assessment }

func (j *assessor) Assess([]*view.Member) view.Assessment { return j.Assessment }

func TestReassess(t *testing.T) {
	t.Parallel()
	st, j := view.NewStore("local"), &assessor{}
	st.SetAssessor(j)
	first := st.Publish([]*view.Member{{Name: "a"}})
	if st.Reassess() || st.Load() != first {
		t.Fatal("a new snapshot although nothing changed")
	}
	j.Confidence.VisibleShare = 0.5 // does not cause a new snapshot
	if st.Reassess() {
		t.Fatal("a new snapshot for VisibleShare alone")
	}
	for _, change := range []func(){
		func() { j.Confidence.Synced = true },
		func() { j.Confidence.Isolated = true },
		func() { j.Confidence.Evidence = "silence" },
		func() { j.Confidence.Lapsed = true },
		func() { j.Confidence.Remaining = true },
		func() { j.Confidence.Stale = true },
		func() { j.Confidence.Await(view.WaitSpace, "full") },
		func() { j.Marks = view.NewMarks(map[string]view.Mark{"a": {Suppressed: true}}) },
		func() { j.Marks = view.Marks{} },
	} {
		old, newer := st.Watch()
		change()
		if !st.Reassess() {
			t.Fatal("no new snapshot")
		}
		snap := st.Load()
		if snap.Rev != old.Rev+1 || snap.Members[0] != old.Members[0] || snap.Local != "local" || snap.Confidence != j.Confidence {
			t.Errorf("got %+v after %+v", snap, old)
		}
		if snap.Suppressed("a") != j.Marks.Of("a").Suppressed || snap.Suppressed("b") {
			t.Error("suppression differs from the assessment")
		}
		<-newer
	}
}

func TestReviewAddsWaitsToEachSnapshot(t *testing.T) {
	t.Parallel()
	st := view.NewStore("local")
	st.SetAssessor(&assessor{})
	st.SetReview(func(_ []*view.Member, c *view.Confidence) { c.Await(view.WaitComparison, "differs") })
	if c := st.Publish([]*view.Member{{Name: "a"}}).Confidence; !c.Isolated {
		t.Errorf("got %+v", c)
	}
}

func TestOnlyAMemberWithoutAVersionThatIsNotAliveIsRestored(t *testing.T) {
	t.Parallel()
	for i, m := range []*view.Member{
		{Status: view.StatusFailed}, {Status: view.StatusFailed, DelegateMax: 5}, {Status: view.StatusAlive},
	} {
		if m.Restored() != (i == 0) {
			t.Errorf("%+v: got %t", m, m.Restored())
		}
	}
}

func TestRandomPeers(t *testing.T) {
	t.Parallel()
	snap := &view.Snapshot{Local: "0"}
	for i := range 200 {
		snap.Members = append(snap.Members, &view.Member{Name: strconv.Itoa(i), Port: uint16(i), Status: view.StatusAlive})
	}
	snap.Members[1].Status = view.StatusFailed
	for _, accepted := range []int{2, 4, 20, 200} {
		seen, calls := map[*view.Member]bool{}, 0
		for range 3000 {
			picked := snap.RandomPeers(3, func(m *view.Member) bool { calls++; return int(m.Port) < accepted })
			if len(picked) != min(3, accepted-2) {
				t.Fatalf("got %d of %d", len(picked), accepted-2)
			}
			for i, m := range picked {
				if seen[m] = true; m.Port < 2 || int(m.Port) >= accepted || slices.Contains(picked[:i], m) {
					t.Fatalf("picked %s of the first %d", m.Name, accepted)
				}
			}
		}
		if len(seen) != accepted-2 || accepted == 200 && calls > 3000*4 {
			t.Errorf("picked %d of %d members, and read %d", len(seen), accepted-2, calls)
		}
	}
}
