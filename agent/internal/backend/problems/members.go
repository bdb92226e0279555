package problems

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// addMembers adds one problem for all failed members, and one for all flapping members.
//
// held_test.go tests the warning about failed members.
func (l *List) addMembers(members []api.Member) {
	var failed, held, flapping []string
	alive := 0
	for _, m := range members {
		switch {
		case m.External:
			// External nodes are not members.
		case m.Status == api.StatusFailed:
			failed = append(failed, m.Name)
			if m.Held {
				held = append(held, m.Name)
			}
		case m.Status == api.StatusAlive:
			alive++
			if m.Damped {
				flapping = append(flapping, m.Name)
			}
		}
	}

	slices.Sort(failed)
	if len(failed) > 0 {
		l.addAbout(failed, "has failed", "have failed", doctor.FailedMembers(failed, held, alive))
	}

	slices.Sort(flapping)
	if len(flapping) > 0 {
		remedy := RunAdvice(suggest.Command("gossip why", phrase.Argument(flapping[0], "NAME")))
		f := NewFinding(api.LevelWarn, codes.MembersFlapping, checkMembers, remedy, "flapping: %s", phrase.Some(flapping))
		l.addAbout(flapping, "is flapping", "are flapping", f)
	}
}
