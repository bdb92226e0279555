package backend

import (
	"sync"

	"github.com/gossip/gossip/agent/x/gate"
)

// maxBaselines limits the services for which an agent keeps a baseline.
const maxBaselines = 1024

// baselines remembers the state of each service's checks before a change, until the change has
// passed. Checks that have failed before a change do not count against it. So without this memory,
// a repeated job would pass in spite of the checks that its first run has broken.
//
// The member must keep this state: Terraform saves nothing after a failed create, and 'gossip
// service update' has no state. A rollout needs none, because it rolls the member back.
type baselines struct {
	mu        sync.Mutex
	byService map[string]keptBaseline
}

type keptBaseline struct {
	*gate.Baseline
	accepted bool // the change after this baseline has passed
}

// note saves the baseline of a service before a change, and returns it. ignore applies only to the
// result, not to the saved baseline.
func (s *baselines) note(name string, now []gate.Instance, ignore []string) *gate.Baseline {
	s.mu.Lock()
	defer s.mu.Unlock()

	all := gate.Note(now, nil)
	noted := gate.Note(now, ignore)
	earlier, known := s.byService[name]
	if known && !earlier.accepted { // the last change has not passed, so its baseline still applies
		all.Intersect(earlier.Baseline)
		noted.Intersect(earlier.Baseline)
	}

	full := !known && len(s.byService) >= maxBaselines
	if s.byService == nil || full {
		s.byService = map[string]keptBaseline{}
	}
	s.byService[name] = keptBaseline{Baseline: all}
	return noted
}

// accept records whether the change after the last baseline of a service has passed.
func (s *baselines) accept(name string, accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept, ok := s.byService[name]; ok {
		s.byService[name] = keptBaseline{kept.Baseline, accepted}
	}
}
