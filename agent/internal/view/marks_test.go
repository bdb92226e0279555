package view

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// Marks behave as a map, and a change leaves the earlier Marks as they were.
func TestMarksAfterRandomChanges(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "b", "c", "d", "e"}
	kinds := []Mark{{}, {}, {Held: true}, {Suppressed: true}, {Reason: "left"}}
	where := func(keep func(name string) bool) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !keep(name) })
	}
	agree := func(marks Marks, want map[string]Mark) bool {
		return len(where(func(name string) bool { return marks.Of(name) != want[name] })) == 0 &&
			marks.Len() == len(where(func(name string) bool { return want[name] != Mark{} })) &&
			marks.Held() == len(where(func(name string) bool { return want[name].Held })) &&
			slices.Equal(marks.Suppressed(), where(func(name string) bool { return want[name].Suppressed }))
	}

	old, oldModel := Marks{}, map[string]Mark{}
	for step := range 500 {
		changes := map[string]Mark{}
		for range random.IntN(4) {
			changes[names[random.IntN(len(names))]] = kinds[random.IntN(len(kinds))]
		}
		marks, model := old.With(changes), maps.Clone(oldModel)
		maps.Copy(model, changes)

		if !agree(marks, model) || !agree(old, oldModel) {
			t.Fatalf("step %d: the marks differ from %v, or the earlier ones from %v", step, model, oldModel)
		}
		changed := where(func(name string) bool { return model[name] != oldModel[name] })
		if got := marks.Changed(old); !slices.Equal(got, changed) || marks.Equal(old) != (len(changed) == 0) {
			t.Fatalf("step %d: got the changes %v, want %v", step, got, changed)
		}
		old, oldModel = marks, model
	}
}
