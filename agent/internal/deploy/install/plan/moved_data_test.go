package plan

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
)

// The user has moved the data of the container to another volume, as after a full disk.
func TestMovedDataStaysInUse(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		policy  Policy
		wanted  string
		kept    bool
		refused bool
	}{
		"repair":             {Policy{Lenient: true}, "db data=main label", true, false},
		"restart":            {Policy{}, "db data=main label", true, false},
		"deploy":             {Policy{Refuses: true}, "db data=main label", false, true},
		"forced deploy":      {Policy{Forced: true}, "db data=main label", false, false},
		"without the label":  {Policy{Refuses: true}, "db data=main", true, false},
		"forced change":      {Policy{Forced: true}, "db data=main changed", true, false},
		"undo of a new name": {Policy{Undoes: true}, "db data=main changed label", false, false},
	} {
		p := Decide(input(tt.policy, "db data=large label", tt.wanted))
		step := p.Step("db")
		kept := step.Action == Keep && step.Deviation == observe.OtherData
		if kept != tt.kept || tt.policy.Refuses && (len(p.Objections) > 0) != tt.refused || name == "restart" && len(p.Objections) > 0 {
			t.Errorf("%s: got %+v, %v", name, step, p.Objections)
		}
	}
}

func TestAnonymousVolumeAdoptedByItsName(t *testing.T) {
	t.Parallel()
	own, other := strings.Repeat("a", 64), strings.Repeat("b", 64)
	for source, objects := range map[string]bool{own: false, other: true} {
		in := input(Policy{Refuses: true}, "app released data="+own, "app released data="+source)
		if got := Decide(in).Objections; len(got) > 0 != objects {
			t.Errorf("%s: got %v", source, got)
		}
	}
}
