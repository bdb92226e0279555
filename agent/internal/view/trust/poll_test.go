package trust_test

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/view/trust"
)

func TestOutcomeOfAPoll(t *testing.T) {
	t.Parallel()
	const majority, minority, undecided = trust.Majority, trust.Minority, trust.Undecided
	for _, tt := range []struct {
		name                         string
		alive, lost, asked, answered int
		want                         trust.Outcome
	}{
		{"this agent is half of the cluster", 0, 1, 0, 0, majority},
		{"no member is left to ask", 0, 2, 0, 0, minority},
		{"no member was asked yet", 3, 1, 0, 0, undecided},
		{"exactly half answer", 3, 2, 3, 2, majority},
		{"fewer than half answer", 3, 1, 3, 1, minority},
		{"the sample has enough answers for the cluster", 10, 1, 8, 5, majority},
		{"it has one fewer", 10, 1, 8, 4, undecided},
		{"above the margin of error", 1000, 1, 100, 65, majority},
		{"within the margin, above half", 1000, 1, 100, 63, undecided},
		{"within the margin, below half", 1000, 1, 100, 37, undecided},
		{"below the margin of error", 1000, 1, 100, 35, minority},
		{"the largest sample, at half", 5000, 1, 512, 256, majority},
		{"the largest sample, below half", 5000, 1, 512, 255, minority},
		{"all answer, and few are lost", 100, 25, 8, 8, majority},
		{"all answer, but many are lost", 100, 26, 8, 8, undecided},
		{"few are lost, but one is silent", 100, 25, 8, 7, undecided},
		{"the first sample is silent", 20, 0, 8, 0, undecided},
		{"a later sample is silent", 10, 0, 9, 0, minority},
		{"the live members are too few", 20, 22, 8, 8, minority},
		{"the live members are just enough", 20, 21, 8, 8, undecided},
	} {
		p := trust.Poll{Alive: tt.alive, Lost: tt.lost, Asked: tt.asked, Answered: tt.answered}
		if got := p.Outcome(); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestSamplesGrowUpToTheirLimits(t *testing.T) {
	t.Parallel()
	for poll, want := range map[trust.Poll]int{
		{Alive: 5}:                5,
		{Alive: 5000}:             8,
		{Alive: 5000, Asked: 8}:   32,
		{Alive: 5000, Asked: 200}: 512,
	} {
		if got := poll.Next(); got != want {
			t.Errorf("%+v: got %d, want %d", poll, got, want)
		}
	}
}
