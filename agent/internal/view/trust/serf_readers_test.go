package trust

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// A Hold that updates its last result agrees with one that marks all members again.
func TestHoldIsIncremental(t *testing.T) {
	r, now := rand.New(rand.NewPCG(1, 1)), time.Unix(1e9, 0)
	incremental, full := Hold{Limit: time.Minute}, Hold{Limit: time.Minute}
	slots, held := make([]*view.Member, 6), 0
	var in view.Assessment
	for step := range 20000 {
		now = now.Add(time.Duration(r.IntN(5)) * time.Second)
		i := r.IntN(len(slots))
		switch name, n := fmt.Sprint(i), r.IntN(30); {
		case n == 0:
			in.Confidence.Isolated = !in.Confidence.Isolated
		case n < 3:
			slots[i] = nil
		case n < 9:
			in.Marks = in.Marks.With(map[string]view.Mark{name: {Suppressed: n%2 == 0}})
		default:
			slots[i] = &view.Member{Name: name, Status: []view.Status{view.StatusAlive, view.StatusFailed}[n%2]}
		}
		members := slices.DeleteFunc(slices.Clone(slots), func(m *view.Member) bool { return m == nil })
		full.last = nil
		want, due := full.Apply(now, members, in)
		got, next := incremental.Apply(now, members, in)
		if !got.Marks.Equal(want.Marks) || got.Confidence.Lapsed != want.Confidence.Lapsed {
			t.Fatalf("step %d: marks of %v differ; lapsed is %v", step, got.Marks.Changed(want.Marks), got.Confidence.Lapsed)
		}
		if !due.IsZero() && (!next.After(now) || next.After(due)) {
			t.Fatalf("step %d: the next call is at %v, but a hold ends at %v", step, next, due)
		}
		held += got.Marks.Held()
	}
	if held == 0 {
		t.Error("no member was ever held")
	}
}

func TestHoldOfAnAgentThatDoesNotMeasure(t *testing.T) {
	t.Parallel()
	const limit = 300 // seconds, as all times here
	const alive, failed, unlisted = view.StatusAlive, view.StatusFailed, view.StatusNone
	type step struct {
		at       int64
		status   view.Status
		isolated bool
	}
	for name, tt := range map[string]struct {
		steps  []step // the member is alive before them
		until  int64  // 0: not held
		lapsed bool
	}{
		"no isolation":             {steps: []step{{1, failed, false}}},
		"lost during an isolation": {steps: []step{{1, alive, true}, {9, failed, true}}, until: 9 + limit},
		"lost a minute before": {
			steps: []step{{1, failed, false}, {61, failed, true}},
			until: 61 + limit,
		},
		"lost earlier": {steps: []step{{1, failed, false}, {62, failed, true}}},
		"before the limit": {
			steps: []step{{1, failed, true}, {limit, failed, true}},
			until: 1 + limit,
		},
		"at the limit": {
			steps:  []step{{1, failed, true}, {1 + limit, failed, true}},
			lapsed: true,
		},
		"removed after its loss": {steps: []step{{1, failed, true}, {2, unlisted, true}}, lapsed: true},
		"vanished":               {steps: []step{{1, unlisted, true}}, lapsed: true},
		"returned":               {steps: []step{{1, unlisted, true}, {2, alive, true}}},
		"left":                   {steps: []step{{1, failed, true}, {2, view.StatusLeft, true}}},
		"failed while leaving":   {steps: []step{{1, view.StatusLeaving, true}, {2, failed, true}}},
		"the isolation ends":     {steps: []step{{1, failed, true}, {2, failed, false}}},
		"a later isolation": {steps: []step{
			{1, failed, true},
			{2, failed, false},
			{99, failed, true},
		}},
	} {
		h := Hold{Limit: limit * time.Second}
		var got view.Assessment
		var next time.Time
		for _, s := range append([]step{{0, alive, false}}, tt.steps...) {
			var members []*view.Member
			if s.status != unlisted {
				members = append(members, &view.Member{Name: "a", Status: s.status})
			}
			var in view.Assessment
			in.Confidence.Isolated = s.isolated
			got, next = h.Apply(time.Unix(s.at, 0), members, in)
		}

		var until time.Time
		if tt.until > 0 {
			until = time.Unix(tt.until, 0)
		}
		mark := got.Marks.Of("a")
		if mark.Held != (tt.until > 0) || !mark.Until.Equal(until) || (mark.Held && !next.Equal(until)) {
			t.Errorf("%s: got %+v, and the next call at %v", name, mark, next)
		}
		if got.Confidence.Lapsed != tt.lapsed {
			t.Errorf("%s: lapsed is %t", name, got.Confidence.Lapsed)
		}
	}
}

func TestHoldKeepsTheWarningOfItsSource(t *testing.T) {
	t.Parallel()
	var in view.Assessment
	in.Confidence.Isolated = true
	in.Confidence.Lapsed = true
	if got, _ := new(Hold).Apply(time.Unix(1, 0), nil, in); !got.Confidence.Lapsed {
		t.Errorf("got %+v", got.Confidence)
	}
}
