package repair_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/internal/cluster/repair"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// member stores user events by Lamport time.
type member map[lamport.Time][]string

func (m member) log(r repair.Range) (slots []*wire.EventSlot) {
	for t := r.From; t < r.To; t++ {
		if len(m[t]) > 0 {
			slot := &wire.EventSlot{LTime: t}
			for _, name := range m[t] {
				slot.Events = append(slot.Events, wire.SlotEvent{Name: name, Payload: []byte(name)})
			}
			slots = append(slots, slot)
		}
	}
	return slots
}

func (m member) take(raw [][]byte) {
	for _, raw := range raw {
		msg, err := wire.Decode(raw)
		if err != nil {
			panic(err)
		}
		e := msg.(*wire.UserEvent)
		if !slices.Contains(m[e.LTime], e.Name) {
			m[e.LTime] = append(m[e.LTime], e.Name)
		}
	}
}

// TestFetch: after a comparison, a member has all events of the other one, no matter which were
// missing.
func TestFetch(t *testing.T) {
	t.Parallel()
	const room = 1100
	for _, tt := range []struct {
		name                 string
		times, perTime       int
		lackingA, lackingB   float64
		questions            int // at most
		wantHint, wantNoHint bool
	}{
		{name: "equal", times: 1000, perTime: 1, questions: 1, wantNoHint: true},
		{name: "one of a thousand", times: 1000, perTime: 1, lackingA: 0.001, questions: 10},
		{name: "a tenth of a second at 4000 a second", times: 4000, perTime: 1, lackingA: 0.02, questions: 200},
		{name: "events that share their time", times: 20, perTime: 60, lackingA: 0.5, questions: 250},
		{name: "both lack some", times: 500, perTime: 2, lackingA: 0.05, lackingB: 0.05, questions: 100, wantHint: true},
		{name: "everything", times: 600, perTime: 1, lackingA: 1, questions: 60, wantNoHint: true},
		{name: "the other one knows nothing", times: 600, perTime: 1, lackingB: 1, questions: 1, wantHint: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // for a test
			a, b, all := member{}, member{}, member{}
			lacking := 0
			for at := lamport.Time(1); at <= lamport.Time(tt.times); at++ {
				for i := range tt.perTime {
					name := fmt.Sprintf("event-%d-%d", at, i)
					inA, inB := random.Float64() >= tt.lackingA, random.Float64() >= tt.lackingB
					if inA {
						a[at] = append(a[at], name)
					}
					if inB {
						b[at] = append(b[at], name)
					}
					if inA || inB {
						all[at] = append(all[at], name)
					}
					if inB && !inA {
						lacking++
					}
				}
			}
			questions, hint := 0, false
			_, err := repair.Fetch(a.log, repair.Range{From: 1, To: lamport.Time(tt.times + 1)}, func(q []byte) ([]byte, error) {
				questions++
				answer, lacks, err := repair.Answer(b.log, 1, q, room)
				hint = hint || !lacks.Empty()
				if len(answer) > room || len(q) > 256 {
					t.Errorf("a question of %d bytes, an answer of %d", len(q), len(answer))
				}
				return answer, err
			}, a.take)
			if err != nil {
				t.Fatal(err)
			}
			for at, names := range all {
				for _, name := range names {
					if slices.Contains(b[at], name) && !slices.Contains(a[at], name) {
						t.Fatalf("%s is still missing", name)
					}
				}
			}
			if questions > tt.questions {
				t.Errorf("%d questions for %d missing events, want at most %d", questions, lacking, tt.questions)
			}
			if hint && tt.wantNoHint || !hint && tt.wantHint {
				t.Errorf("hint that the other member lacks events: got %v", hint)
			}
		})
	}
}

// FuzzAnswer: for any request, a member does not panic, and its answer is short.
func FuzzAnswer(f *testing.F) {
	m := member{3: {"deploy"}, 4: {"a", "b"}}
	_, _ = repair.Fetch(member{}.log, repair.Range{From: 1, To: 10}, func(q []byte) ([]byte, error) {
		f.Add(q)
		a, _, err := repair.Answer(m.log, 5, q, 1000)
		return a, err
	}, func([][]byte) {})
	f.Fuzz(func(t *testing.T, q []byte) {
		log := func(r repair.Range) []*wire.EventSlot { return m.log(repair.Range{From: r.From, To: min(r.To, 100)}) }
		if answer, _, err := repair.Answer(log, 5, q, 1000); err == nil && len(answer) > 1000 {
			t.Fatalf("an answer of %d bytes", len(answer))
		}
	})
}

// FuzzFetch: for any answer, a member does not panic, and sends a limited number of requests.
func FuzzFetch(f *testing.F) {
	m := member{3: {"deploy"}}
	f.Add([]byte{0, 0, 0, 1})
	f.Add([]byte{0, 0, 0, 1, 5, 0, 0})
	f.Fuzz(func(t *testing.T, answer []byte) {
		questions := 0
		_, _ = repair.Fetch(m.log, repair.Range{From: 1, To: 2000}, func([]byte) ([]byte, error) {
			questions++
			return answer, nil
		}, func([][]byte) {})
		if questions > 256 {
			t.Fatalf("%d questions", questions)
		}
	})
}
